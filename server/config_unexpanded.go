package server

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// Shells, service managers and templates replace parts of a value. The server does not. If such a part
// reaches it, it would keep its data in a directory of that name, or tell others an address without meaning.

// variable matches ${A}, $(A), $A, %A% and {{a}}.
var variable = regexp.MustCompile(`\$\{[^}]*\}?|\$\([^)]*\)?|\$[A-Za-z_][A-Za-z0-9_]*|%[A-Za-z_][A-Za-z0-9_()]*%|\{\{[^}]*\}*`)

// notAPath matches the beginning of a value that is meant for a shell, or is an address.
var notAPath = regexp.MustCompile(`^(~|["'“”‘’]|%[A-Za-z]|[A-Za-z][A-Za-z0-9+]+://)`)

// unmeant returns an error for each path, name and address that cannot be meant. It needs the
// paths as they were given.
func (c *Config) unmeant(source func(key string) string) (errs []error) {
	problems := map[string]error{
		"data": meantPath(c.Data), "state_dir": meantPath(c.StateDir), "audit_log": meantPath(c.AuditLog),
		"tls_cert": meantPath(c.TLSCert), "tls_key": meantPath(c.TLSKey), "tls_ca": meantPath(c.TLSCA), "issuer_ca": meantPath(c.IssuerCA),
		"peer_tls_cert": meantPath(c.PeerTLSCert), "peer_tls_key": meantPath(c.PeerTLSKey), "peer_tls_ca": meantPath(c.PeerTLSCA),
		"advertise_client": advertisable(c.AdvertiseClient), "advertise_peer": advertisable(c.AdvertisePeer),
		"region": noVariable(c.Region),
	}
	tokens, _ := parseIssuerTokens(c.IssuerTokens) // validateTLS reports its error
	for _, file := range tokens {
		if meantPath(file) != nil { // its error would quote what may be the token itself
			problems["issuer_tokens"] = errors.New("a path has a variable, ~ or quotes, which the server does not replace; write the path itself")
		}
	}
	core, _ := parseCore(c.Core) // validate reports its error
	for _, s := range core {
		_, err := splitAddress(s.Addr)
		problems["core"] = cmp.Or(problems["core"], err)
	}
	if !c.hasRealm() { // otherwise the realm knows the server by this name
		problems["name"] = noVariable(c.Name)
	}
	for _, key := range slices.Sorted(maps.Keys(problems)) {
		if err := problems[key]; err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", source(key), err))
		}
	}
	return errs
}

// hasRealm reports whether the data directory belongs to a realm already.
func (c *Config) hasRealm() bool {
	_, err := os.Stat(filepath.Join(c.Data, realmnode.ViewFile))
	return err == nil
}

func noVariable(value string) error {
	if found := variable.FindString(value); found != "" {
		return fmt.Errorf("%q has the variable %s, and the server does not expand variables; write the value itself", value, found)
	}
	return nil
}

// meantPath accepts every path whose doubtful part exists: it may have the data of an earlier start.
func meantPath(path string) error {
	end, err := 0, noVariable(path)
	if err != nil {
		all := variable.FindAllStringIndex(path, -1)
		end = all[len(all)-1][1]
	} else if begin := notAPath.FindString(path); begin != "" {
		err = fmt.Errorf("%q begins with %s, which would be part of a name below the working directory; write the whole path, such as /var/lib/perdure", path, begin)
	} else {
		return nil
	}
	if i := strings.IndexAny(path[end:], `/`+string(filepath.Separator)); i >= 0 {
		path = path[:end+i]
	}
	if _, missing := os.Stat(path); missing == nil {
		return nil
	}
	return err
}

// hostName matches the names that a name service can know.
var hostName = regexp.MustCompile(`^[\pL\pN._-]*$`)

// splitAddress returns the host of HOST:PORT. It asks no name service.
func splitAddress(address string) (host string, err error) {
	if err := noVariable(address); err != nil {
		return "", err
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil || strings.Contains(address, "/") {
		return "", fmt.Errorf("%q is not HOST:PORT", address)
	}
	if _, err := netip.ParseAddr(host); err != nil && (!hostName.MatchString(host) || host != "" && strings.Trim(host, "0123456789.") == "" && host != "0") {
		return "", fmt.Errorf("%q is not HOST:PORT: %q is neither an IP address nor the name of a machine", address, host)
	}
	if _, err := net.LookupPort("tcp", port); err != nil || port == "" {
		return "", fmt.Errorf("%q is not HOST:PORT: %q is not a port; write a number up to 65535", address, port)
	}
	return host, nil
}

// advertisable checks an address that others are told. It may be empty.
func advertisable(address string) error {
	if address == "" {
		return nil
	}
	host, err := splitAddress(address)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return fmt.Errorf("others would take %s for their own machine; write an address at which they reach this one", address)
	}
	return err
}
