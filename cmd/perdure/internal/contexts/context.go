package contexts

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

// None is the name that stands for no context.
const None = "none"

// Context is a set of servers, with the settings to reach them.
type Context struct {
	Name string
	// Values has the settings by their [Keys], as the file has them.
	Values map[string]string
}

// Keys are the settings of a context. Except for the description, each is named like its flag,
// with _ for -.
var Keys = []string{"description", "connect", "tls_dir", "tls_ca", "tls_cert", "tls_key", "user", "password_file", "token_file", "proxy", "region", "timeout"}

// Flag returns the name of the flag for a key.
func Flag(key string) string { return strings.ReplaceAll(key, "_", "-") }

// IsPath reports whether the value of a key is the path of a file or directory.
func IsPath(key string) bool {
	return strings.HasPrefix(key, "tls_") || strings.HasSuffix(key, "_file")
}

// validName does not count the letters: such a pattern would take milliseconds at each start of the program.
var validName = regexp.MustCompile(`^[\pL\pN][\pL\pN._-]*$`)

// ValidateName returns an error if a context cannot have this name.
func ValidateName(name string) error {
	switch {
	case name == None:
		return fmt.Errorf("the name %s stands for no context; choose another one", None)
	case !validName.MatchString(name) || utf8.RuneCountInString(name) > 64:
		return fmt.Errorf("the name %q: it must have 1 to 64 letters, digits, dots, hyphens or underscores, and begin with a letter or digit", name)
	}
	return nil
}

// Addresses returns the addresses in a list with commas.
func Addresses(list string) []string {
	var addresses []string
	for a := range strings.SplitSeq(list, ",") {
		if a = strings.TrimSpace(a); a != "" {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

// Has reports whether the context names every address of a list with commas.
func (c *Context) Has(list string) bool {
	own := Addresses(c.Values["connect"])
	return !slices.ContainsFunc(Addresses(list), func(a string) bool { return !slices.Contains(own, a) })
}

// Validate returns an error if the settings are incomplete, or contradict each other.
func (c *Context) Validate() error {
	v := c.Values
	addresses := Addresses(v["connect"])
	if len(addresses) == 0 {
		return errors.New("connect is missing: give the addresses of servers, as in 10.0.0.1:7400,10.0.0.2:7400")
	}
	for _, a := range addresses {
		if strings.Contains(a, "@") { // do not repeat the address: it may contain a password
			return errors.New("connect: an address has no user and no password; give HOST:PORT, and use user and password_file")
		}
		if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "" {
			return fmt.Errorf("connect %q: want HOST:PORT, as in 127.0.0.1:7400", a)
		}
	}
	switch {
	case v["user"] != "" && v["token_file"] != "":
		return errors.New("user and token_file: give one of them")
	case v["user"] == "" && v["password_file"] != "":
		return errors.New("password_file: give user too")
	}
	if v["proxy"] != "" {
		if _, err := client.ParseProxy(v["proxy"]); err != nil {
			return fmt.Errorf("proxy %q: it must be fallback, always or never", v["proxy"])
		}
	}
	if v["timeout"] != "" {
		if d, err := realm.ParseDuration(v["timeout"]); err != nil || d <= 0 {
			return fmt.Errorf("timeout %q: it must be a positive time, such as 500ms, 5s or 2m", v["timeout"])
		}
	}
	return nil
}

// Value returns a setting for use. A path that begins with ~ is below home, and another relative
// path is below dir, the directory of the file.
func (c *Context) Value(key, dir, home string) string {
	value := c.Values[key]
	switch {
	case value == "" || !IsPath(key) || filepath.IsAbs(value):
		return value
	case home != "" && (value == "~" || strings.HasPrefix(filepath.ToSlash(value), "~/")):
		return filepath.Join(home, value[1:])
	}
	return filepath.Join(dir, value)
}
