package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/cmd/perdure/internal/contexts"
)

// ContextsPath returns the path of the user's file of contexts.
func (p *Program) ContextsPath() (string, error) {
	dir := p.Variable("XDG_CONFIG_HOME")
	if !filepath.IsAbs(dir) && runtime.GOOS == "windows" {
		dir = p.Variable("APPDATA")
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(p.home(), ".config")
	}
	if !filepath.IsAbs(dir) {
		return "", errors.New("there is no directory for contexts; set HOME or XDG_CONFIG_HOME")
	}
	return filepath.Join(dir, "perdure", "contexts.yaml"), nil
}

func (p *Program) home() string { return cmp.Or(p.Variable("HOME"), p.Variable("USERPROFILE")) }

// Contexts reads the user's contexts. A user has none without a directory for them, or without
// the right to enter it, as a service whose HOME is that of another user.
func (p *Program) Contexts() (*contexts.File, error) {
	path, err := p.ContextsPath()
	if err == nil {
		_, err = os.Lstat(path)
	}
	if err != nil {
		return &contexts.File{}, nil
	}
	return contexts.Read(path)
}

// ContextValue returns a setting of a context, with paths as commands use them.
func (p *Program) ContextValue(c *contexts.Context, key string) string {
	path, _ := p.ContextsPath() // the context comes from that file
	return c.Value(key, filepath.Dir(path), p.home())
}

// The variables that name the servers of a command.
const (
	ConnectVariable = "PERDURE_CONNECT"
	ContextVariable = "PERDURE_CONTEXT"
)

// source says where the value of a flag comes from. A higher source overrides a lower one.
type source int

const (
	byDefault source = iota
	byVariable
	byFlag
)

func sourceOf(f *pflag.Flag) source {
	if f == nil || !f.Changed {
		return byDefault
	}
	if _, variable := f.Annotations[FromVariable]; variable {
		return byVariable
	}
	return byFlag
}

// nameOf returns what the user gave: the flag, or its variable.
func nameOf(f *pflag.Flag) string {
	if from := f.Annotations[FromVariable]; len(from) > 0 {
		return from[0]
	}
	return "--" + f.Name
}

// Annotations of --connect.
const (
	fromPlace   = "from place"   // the source of the addresses
	fromContext = "from context" // the name of their context, if the user has not typed it
	undecided   = "undecided"    // why the command does not know its servers
)

// findServers chooses the servers for a command: from a flag, a variable, the selected context, a
// running perdure dev, or the default addresses. A problem is reported only when the command
// connects, because some commands can do without servers.
func (p *Program) findServers(cmd *cobra.Command) {
	connect := cmd.Flags().Lookup("connect")
	if connect == nil || connect.DefValue != DefaultConnect {
		return // the command has no --connect, or starts its own servers
	}
	annotate := func(key, text string) { _ = cmd.Flags().SetAnnotation(connect.Name, key, []string{text}) } // the flag exists
	c, err := p.chooseContext(connect, cmd.Flags().Lookup("context"))
	if err == nil && c != nil {
		err = p.applyContext(cmd.Flags(), c)
	}
	switch {
	case err != nil:
		annotate(undecided, err.Error())
		_ = connect.Value.Set("") // no code may fall back to other servers
	case c != nil:
		annotate(fromPlace, "context "+c.Name)
		if sourceOf(cmd.Flags().Lookup("context")) != byFlag {
			annotate(fromContext, c.Name)
		}
	case connect.Changed && sourceOf(connect) >= sourceOf(cmd.Flags().Lookup("context")):
		annotate(fromPlace, nameOf(connect))
	default:
		from, addresses := "the default, because neither --connect nor "+ConnectVariable+" is given and no perdure dev runs", DefaultConnect
		if connect.Changed {
			from = "the default, because --context " + contexts.None + " is given and no perdure dev runs"
		}
		if dir, dev := p.runningDev(); dev != nil {
			from, addresses = "the perdure dev that has its files in "+dir, dev.Connect
		}
		annotate(fromPlace, from)
		_ = connect.Value.Set(addresses) // a string flag accepts every value
	}
}

// chooseContext returns the context that a command uses, or nil. It returns nil if addresses
// override the context, so that these servers never get the credentials of the context.
func (p *Program) chooseContext(connect, named *pflag.Flag) (*contexts.Context, error) {
	if sourceOf(connect) > sourceOf(named) {
		return nil, nil
	}
	name := ""
	if sourceOf(named) != byDefault {
		if name = strings.TrimSpace(named.Value.String()); name == "" {
			// An unset variable of a script must not lead to the selected context.
			return nil, fmt.Errorf("--context is empty; give a name or %s, or omit the flag", contexts.None)
		}
	}
	if name == contexts.None {
		return nil, nil
	}
	file, err := p.Contexts()
	switch {
	case err != nil:
		return nil, fmt.Errorf("contexts: %w; correct the file, or give --connect", err)
	case name == "":
		return p.SelectedContext(file)
	}
	c, err := file.Find(name)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", nameOf(named), err)
	case sourceOf(connect) == sourceOf(named) && !c.Has(connect.Value.String()):
		return nil, fmt.Errorf("%s names servers that are not in context %s of %s; give only one of them", nameOf(connect), name, nameOf(named))
	case sourceOf(connect) == byVariable && !c.Has(connect.Value.String()):
		for _, secret := range []string{passwordVariable, variable("client-password-file"), variable("client-token-file")} {
			if p.Variable(secret) != "" {
				return nil, fmt.Errorf("%s is set for the servers of %s, and context %s has other servers; unset both variables", secret, ConnectVariable, name)
			}
		}
	}
	return c, nil
}

// SelectedContext returns the context of perdure context use, or nil. It returns an error if the
// user has started a perdure dev since then: a command may be meant for either.
func (p *Program) SelectedContext(file *contexts.File) (*contexts.Context, error) {
	if file.Current == "" {
		return nil, nil
	}
	c, err := file.Find(file.Current)
	if err != nil {
		return nil, fmt.Errorf("the selected context is missing: %w; select one with perdure context use", err)
	}
	_, dev := p.runningDev()
	if dev == nil || dev.hasAll(contexts.Addresses(c.Values["connect"])) {
		return c, nil
	}
	// A dev creates its socket when it starts.
	if socket, err := os.Lstat(dev.Control); err == nil && file.SelectedAt.After(socket.ModTime()) && !file.SelectedAt.After(time.Now()) {
		return c, nil
	}
	return nil, fmt.Errorf("context %[1]s is selected, and a perdure dev has started since then, so it is not clear which servers you mean; "+
		"run perdure context use %[2]s for the dev, or perdure context use %[1]s; --context chooses for one command", c.Name, contexts.None)
}

// hasAll reports whether all addresses are those of servers of the dev.
func (s *DevState) hasAll(addresses []string) bool {
	return !slices.ContainsFunc(addresses, func(a string) bool {
		return !slices.Contains(contexts.Addresses(s.Connect), strings.Replace(a, "localhost:", "127.0.0.1:", 1))
	})
}

// applyContext sets the flags that the user has not given. Settings that belong together come
// from one source: the password of one user does not go with the name of another.
func (p *Program) applyContext(flags *pflag.FlagSet, c *contexts.Context) error {
	given := func(names ...string) bool { return slices.ContainsFunc(names, flags.Changed) }
	user, _ := flags.GetString("user") // every command with --context has it
	otherLogin := given("token-file") || given("user") && user != c.Values["user"]
	overridden := map[string]bool{
		"description":   true,
		"connect":       sourceOf(flags.Lookup("connect")) >= max(byVariable, sourceOf(flags.Lookup("context"))),
		"tls_ca":        given("tls-dir"),
		"tls_cert":      given("tls-dir", "tls-key"),
		"tls_key":       given("tls-dir", "tls-cert"),
		"user":          otherLogin,
		"password_file": otherLogin || p.Variable(passwordVariable) != "",
		"token_file":    given("user"),
	}
	for _, key := range contexts.Keys {
		f, value := flags.Lookup(contexts.Flag(key)), p.ContextValue(c, key)
		if value == "" || f == nil || overridden[key] || f.Changed && key != "connect" {
			continue
		}
		if err := f.Value.Set(value); err != nil {
			return fmt.Errorf("context %s: %s %s", c.Name, key, badValue(f, value, err))
		}
	}
	return nil
}
