package server

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/memory"
	"github.com/perdure/perdure/server/internal/base/proxies"
	"github.com/perdure/perdure/server/internal/base/spans"
	"github.com/perdure/perdure/server/internal/rpc/ops"
)

// Config is the configuration of one process. The realm definition, on which the
// servers agree, is separate.
//
// A key of the file is the name of the flag with '_' for '-'. The environment variable
// is PERDURE_ and the key in capitals. Flags override the environment, which overrides
// the file.
type Config struct {
	Name            string `mapstructure:"name"`
	Data            string `mapstructure:"data"`
	StateDir        string `mapstructure:"state_dir"`
	AuditLog        string `mapstructure:"audit_log"`
	Load            bool   `mapstructure:"load"`
	ListenClient    string `mapstructure:"listen_client"`
	ListenPeer      string `mapstructure:"listen_peer"`
	ListenOps       string `mapstructure:"listen_ops"`
	ListenHTTP      string `mapstructure:"listen_http"`
	ListenAMQP      string `mapstructure:"listen_amqp"`
	ListenAMQPAPI   string `mapstructure:"listen_amqp_api"`
	HTTPOrigins     string `mapstructure:"http_origins"`
	AdvertiseClient string `mapstructure:"advertise_client"`
	AdvertisePeer   string `mapstructure:"advertise_peer"`
	Core            string `mapstructure:"core"`
	Region          string `mapstructure:"region"`
	Insecure        bool   `mapstructure:"insecure"`
	TLSCert         string `mapstructure:"tls_cert"`
	TLSKey          string `mapstructure:"tls_key"`
	TLSCA           string `mapstructure:"tls_ca"`
	PeerTLSCert     string `mapstructure:"peer_tls_cert"`
	PeerTLSKey      string `mapstructure:"peer_tls_key"`
	PeerTLSCA       string `mapstructure:"peer_tls_ca"`
	IssuerCA        string `mapstructure:"issuer_ca"`
	IssuerTokens    string `mapstructure:"issuer_tokens"`
	LogLevel        string `mapstructure:"log_level"`
	LogFormat       string `mapstructure:"log_format"`
	TraceEndpoint   string `mapstructure:"trace_endpoint"`
	NetworkFS       bool   `mapstructure:"allow_network_filesystem"`
	NoAdminAPI      bool   `mapstructure:"no_admin_api"`
	OpenAdminAPI    bool   `mapstructure:"open_admin_api"`
	OpsHosts        string `mapstructure:"ops_hosts"`
	TrustedProxies  string `mapstructure:"trusted_proxies"`
	PlainLogins     string `mapstructure:"plain_logins"`
	NoLeanTransport bool   `mapstructure:"no_lean_transport"`

	// MemoryLimit is a size, "auto" or "off". The server refuses messages before its process reaches that limit. If it is
	// empty, the server only warns; the command perdure server then uses "auto".
	MemoryLimit string `mapstructure:"memory_limit"`

	BackupTo    string        `mapstructure:"backup_to"`
	BackupEvery time.Duration `mapstructure:"backup_every"`
	BackupKeep  int           `mapstructure:"backup_keep"` // math.MaxInt keeps all, like backup_keep: 0; here, 0 is the default

	// These apply once, to a realm without a definition. If any is given, the server refuses clients until the realm is set up.
	SetupRealm        string `mapstructure:"setup_realm"` // a file; "default" or empty: the default definition
	SetupUser         string `mapstructure:"setup_user"`
	SetupPassword     string `mapstructure:"setup_password"`
	SetupPasswordFile string `mapstructure:"setup_password_file"`
	SetupDefinitions  string `mapstructure:"setup_definitions"` // a file that RabbitMQ has exported
	SetupOpen         bool   `mapstructure:"setup_open"`        // the realm gets no security

	alone bool // the setting standalone has acted
}

// defaults has the settings that are not empty unless given.
var defaults = Config{
	ListenClient: "127.0.0.1:7400", ListenPeer: "127.0.0.1:7401", ListenOps: "127.0.0.1:7402",
	BackupEvery: time.Hour, BackupKeep: 24, LogLevel: "info", LogFormat: "text",
}

// leanShare returns which connections of clients the lean transport serves. The variable is for tests, whose
// clients and checkers of HTTP/2 do not ask for that transport.
func (c *Config) leanShare() guard.Share {
	switch {
	case c.NoLeanTransport:
		return guard.LeanNone
	case os.Getenv("PERDURE_TEST_ALL_LEAN") != "":
		return guard.LeanAll
	}
	return guard.LeanMarked
}

// Flags declares the flags of Config on f.
func Flags(f *pflag.FlagSet) {
	f.String("config", "", "configuration file (YAML, JSON or TOML)")
	f.String("name", "", "name of this server, as in the realm definition and --core")
	f.String("data", "", "data directory; created if its parent exists")
	f.String("state-dir", "", "directory of saved states; state in the data directory unless given")
	f.String("audit-log", "", "file that records administrative changes and refusals; audit.log in the data directory unless given")
	f.Bool("load", false, "load the newest saved states into clusters that hold nothing")
	f.String("setup-realm", "", "file with the first definition of a new realm, or default")
	f.String("setup-user", "", "first user of a new realm; it may do everything, unless the definition lists it")
	f.String("setup-password", "", "its password; other users of the machine see flags, so prefer the variable or a file")
	f.String("setup-password-file", "", "file with its password")
	f.String("setup-definitions", "", "file with RabbitMQ's definitions to import into a new realm")
	f.Bool("setup-open", false, "set a new realm up without security: everyone who can connect may do everything")
	f.Bool("standalone", false, "without --name and --core: be the only server, with all ports on all addresses")
	f.String("backup-to", "", "directory or s3://BUCKET/PREFIX for scheduled backups of the whole realm; off unless given")
	f.Duration("backup-every", defaults.BackupEvery, "interval of these backups")
	f.Int("backup-keep", defaults.BackupKeep, "how many good ones to keep; 0 keeps all, and leaves their expiry to the bucket")
	f.String("listen-client", defaults.ListenClient, "address for clients (gRPC)")
	f.String("listen-peer", defaults.ListenPeer, "address for other servers")
	f.String("listen-ops", defaults.ListenOps, "address for operators (HTTP)")
	f.String("listen-http", "", "address for clients (HTTP data API), such as 127.0.0.1:7403; off unless given")
	f.String("listen-amqp", "", "address for clients (AMQP 0-9-1), such as localhost:5672; off unless given")
	f.String("listen-amqp-api", "", "address for RabbitMQ's tools (management API), such as 127.0.0.1:15672; off unless given")
	f.String("http-origins", "", "web pages that may use the data API: https://HOST,...")
	f.String("ops-hosts", "", "further names of this server for HTTP without TLS: NAME,*.DOMAIN,...")
	f.String("trusted-proxies", "", "proxies whose X-Forwarded-For or PROXY header names the caller: IP,NETWORK/BITS,...")
	f.String("plain-logins", "", "networks that may send passwords without TLS: IP,NETWORK/BITS,...")
	f.Bool("open-admin-api", false, "let anonymous users on other machines use the admin API and the console")
	f.Bool("no-admin-api", false, "serve neither the admin API nor the console on --listen-ops, only probes and metrics")
	f.String("advertise-client", "", "address that clients are told, where it differs from --listen-client")
	f.String("advertise-peer", "", "address that servers are told, where it differs from --listen-peer")
	f.String("core", "", "core servers and their peer addresses: s1=HOST:PORT,s2=HOST:PORT,...")
	f.String("region", "", "region of this server")
	f.String("tls-cert", "", "certificate for clients and operators")
	f.String("tls-key", "", "its private key")
	f.String("tls-ca", "", "CA that must have signed the certificates of clients; unless given, they need none")
	f.String("peer-tls-cert", "", "certificate for other servers; its common name is the name of this server")
	f.String("peer-tls-key", "", "its private key")
	f.String("peer-tls-ca", "", "CA that must have signed the certificates of the servers")
	f.String("issuer-ca", "", "further CAs that may sign the HTTPS certificates of issuers of tokens")
	f.String("issuer-tokens", "", "bearer tokens for issuers that ask for one, each for one exact address: URL=FILE,...")
	f.Bool("insecure", false, "accept connections without TLS, also from other machines")
	f.String("log-level", defaults.LogLevel, "debug, info, warn or error; also for single components, as in info,raft=debug")
	f.String("log-format", defaults.LogFormat, "text or json")
	f.String("trace-endpoint", "", "URL of an OTLP/HTTP collector for spans; tracing is off unless given")
	f.String("memory-limit", "", "memory that the server may have, such as 2GiB, or off; auto unless given")
	f.Bool("no-lean-transport", false, "serve the Go client with grpc-go, like all other clients")
	f.Bool("allow-network-filesystem", false, "allow a data directory on a network file system")
}

// LoadConfig reads the configuration from the file that --config or PERDURE_CONFIG
// names, from the environment and from the flags in f, and validates it. It refuses
// unknown keys. Its error lists every problem, each under the name by which the value
// was given. If the file cannot be read, the error reports only that.
func LoadConfig(f *pflag.FlagSet, environ []string) (Config, error) {
	l := newLayers(f)
	env := environment(environ)
	file, _ := f.GetString("config")
	if e, ok := env["config"]; ok && !f.Changed("config") {
		file = strings.TrimSpace(e)
	}
	if file != "" {
		if err := l.readFile(file); err != nil {
			return Config{}, err
		}
	}
	l.readEnvironment(env)
	f.Visit(func(flag *pflag.Flag) {
		if key := keyOf(flag); l.flags[key] != nil {
			l.set(key, flag.Value.String(), "--"+flag.Name)
		}
	})
	var c Config
	if err := l.values.Unmarshal(&c); err != nil {
		return c, errors.Join(append(l.errs, fmt.Errorf("configuration: %w", err))...)
	}
	if l.values.GetBool("standalone") && c.Name == "" && c.Core == "" {
		l.standAlone(&c)
	}
	return c, errors.Join(append(l.errs, c.validate(l.source)...)...)
}

// Complete returns a configuration that a program has written, with defaults and absolute paths. It refuses the same settings as
// [LoadConfig], such as a listener without TLS that other machines can reach. Its error names each setting by its key in the file.
func (c Config) Complete() (Config, error) {
	c.ListenClient = cmp.Or(c.ListenClient, defaults.ListenClient)
	c.ListenPeer = cmp.Or(c.ListenPeer, defaults.ListenPeer)
	c.ListenOps = cmp.Or(c.ListenOps, defaults.ListenOps)
	c.BackupEvery = cmp.Or(c.BackupEvery, defaults.BackupEvery)
	c.BackupKeep = cmp.Or(c.BackupKeep, defaults.BackupKeep)
	c.LogLevel = cmp.Or(c.LogLevel, defaults.LogLevel)
	c.LogFormat = cmp.Or(c.LogFormat, defaults.LogFormat)
	errs := c.validate(func(key string) string { return key })
	return c, errors.Join(errs...)
}

// validate makes paths absolute, puts each list on one line, and returns what is wrong. source says under
// which name the value of a key was given.
func (c *Config) validate(source func(key string) string) []error {
	for _, list := range []*string{&c.Core, &c.HTTPOrigins, &c.OpsHosts, &c.TrustedProxies, &c.PlainLogins, &c.IssuerTokens, &c.LogLevel} {
		*list = usertext.OneLineList(*list)
	}
	errs := c.unmeant(source)
	bad := func(key, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: "+format, append([]any{source(key)}, args...)...))
	}
	if err := message.ValidName(c.Name); err != nil {
		bad("name", "%w; set --name to the server's name", err)
	}
	if c.Data == "" {
		bad("data", "no data directory; set --data")
	} else if abs, err := filepath.Abs(c.Data); err != nil {
		bad("data", "%w", err)
	} else {
		c.Data = abs
	}
	if c.StateDir != "" {
		if abs, err := filepath.Abs(c.StateDir); err != nil {
			bad("state_dir", "%w", err)
		} else {
			c.StateDir = abs
		}
	}
	if c.AuditLog != "" {
		if abs, err := filepath.Abs(c.AuditLog); err != nil {
			bad("audit_log", "%w", err)
		} else {
			c.AuditLog = abs
		}
	}
	errs = slices.Concat(errs, c.validateBackups(source), c.validateTLS(source), c.validateSetup(source))
	for _, l := range c.listeners() {
		host, err := splitAddress(l.addr)
		if err != nil {
			bad(l.key, "%w", err)
		} else if !c.Insecure && l.cert == "" && !listeners.Loopback(host) {
			flag := "--tls-cert"
			if l.key == "listen_peer" {
				flag = "--peer-tls-cert"
			}
			bad(l.key, "%s is reachable from other machines, and there is no TLS; give %s, listen on loopback, or say --insecure", l.addr, flag)
		}
	}
	if core, err := parseCore(c.Core); err != nil {
		bad("core", "%w", err)
	} else if err := cmp.Or(c.checkNumber(core), c.checkOwn(core, source)); err != nil {
		bad("core", "%w", err)
	}
	if err := ops.ValidHosts(c.OpsHosts); err != nil {
		bad("ops_hosts", "%w", err)
	}
	if err := ops.ValidOrigins(c.HTTPOrigins); err != nil {
		bad("http_origins", "%w", err)
	}
	if _, err := proxies.Parse(c.TrustedProxies); err != nil {
		bad("trusted_proxies", "%w", err)
	}
	if _, err := proxies.ParseNetworks(c.PlainLogins); err != nil {
		bad("plain_logins", "%w", err)
	}
	if _, err := memory.ParseLimit(c.MemoryLimit); err != nil {
		bad("memory_limit", "%w", err)
	}
	if err := validLogLevel(c.LogLevel); err != nil {
		bad("log_level", "%w", err)
	}
	if err := validTraceEndpoint(c.TraceEndpoint); err != nil {
		bad("trace_endpoint", "%w", err)
	}
	if !slices.Contains([]string{"text", "json"}, c.LogFormat) {
		bad("log_format", "%q is neither text nor json", c.LogFormat)
	}
	return errs
}

// Warnings describes the valid settings that have no effect.
func (c *Config) Warnings() (list []string) {
	usual := cmp.Or(c.BackupEvery, defaults.BackupEvery) == defaults.BackupEvery && cmp.Or(c.BackupKeep, defaults.BackupKeep) == defaults.BackupKeep
	if c.BackupTo == "" && !usual {
		list = append(list, "backup_every or backup_keep is set, but the server makes no backups without backup_to")
	}
	return append(list, c.setupWarnings()...)
}

func (c *Config) plainLogins() ([]netip.Prefix, error) {
	networks, err := proxies.ParseNetworks(c.PlainLogins)
	if err != nil {
		return nil, fmt.Errorf("plain_logins: %w", err)
	}
	return networks, nil
}

// validateBackups makes the directory of the backups absolute, and returns what is wrong.
func (c *Config) validateBackups(source func(key string) string) (errs []error) {
	if c.BackupEvery < time.Second {
		errs = append(errs, fmt.Errorf("%s: %v is too short; give at least 1s", source("backup_every"), c.BackupEvery))
	}
	c.BackupKeep = cmp.Or(c.BackupKeep, math.MaxInt) // Complete would take a 0 for the default
	if c.BackupKeep < 0 {
		errs = append(errs, fmt.Errorf("%s: %d is too few; keep at least 1, or all with 0", source("backup_keep"), c.BackupKeep))
	}
	var err error
	if strings.Contains(c.BackupTo, "://") || strings.HasPrefix(strings.ToLower(c.BackupTo), "s3:") { // the program checks the address
		err = noVariable(c.BackupTo)
	} else if err = meantPath(c.BackupTo); err == nil && c.BackupTo != "" {
		c.BackupTo, err = filepath.Abs(c.BackupTo)
	}
	if err != nil {
		errs = append(errs, fmt.Errorf("%s: %w", source("backup_to"), err))
	}
	return errs
}

// listening is a listener of the configuration, with the file of its certificate.
type listening struct{ key, addr, cert string }

// listeners returns those for clients, peers and operators, and then those of the gateways.
func (c *Config) listeners() []listening {
	list := []listening{{"listen_client", c.ListenClient, c.TLSCert}, {"listen_peer", c.ListenPeer, c.PeerTLSCert}, {"listen_ops", c.ListenOps, c.TLSCert}}
	if c.ListenHTTP != "" {
		list = append(list, listening{"listen_http", c.ListenHTTP, c.TLSCert})
	}
	if c.ListenAMQPAPI != "" {
		list = append(list, listening{"listen_amqp_api", c.ListenAMQPAPI, c.TLSCert})
	}
	if c.ListenAMQP != "" {
		list = append(list, listening{"listen_amqp", c.ListenAMQP, c.TLSCert})
	}
	return list
}

// checkOwn refuses a core list with an address for this server at which the other
// servers would not reach it.
func (c *Config) checkOwn(core []CoreServer, source func(string) string) error {
	i := slices.IndexFunc(core, func(s CoreServer) bool { return s.Name == c.Name })
	if i < 0 {
		for _, s := range core {
			if strings.EqualFold(s.Name, c.Name) {
				return fmt.Errorf("it names %s, and %s is %s, which is another name; write both in the same letters", s.Name, source("name"), c.Name)
			}
			if key, own := c.ownPeer(); samePlace(s.Addr, own) {
				return fmt.Errorf("it lists %s at %s, which is %s of this server, %s; correct the name or the address", s.Name, s.Addr, source(key), c.Name)
			}
		}
		return nil // this is an auxiliary server
	}
	key, told := c.ownPeer()
	_, port, _ := net.SplitHostPort(core[i].Addr)
	_, listens, err := net.SplitHostPort(c.ListenPeer)
	if err != nil || listens == "0" || listens == port {
		return nil // reported already, or any port, or the same address
	}
	if c.AdvertisePeer != "" {
		if _, advertised, err := net.SplitHostPort(told); err == nil && advertised == port {
			return nil
		}
	}
	return fmt.Errorf("this server, %s, is listed at %s, but %s is %s; the ports must be the same, so change one of them", c.Name, core[i].Addr, source(key), told)
}

// ownPeer returns the address at which other servers find this one, and its key.
func (c *Config) ownPeer() (key, addr string) {
	if c.AdvertisePeer != "" {
		return "advertise_peer", c.AdvertisePeer
	}
	return "listen_peer", c.ListenPeer
}

// samePlace reports whether two addresses certainly belong to the same listener.
func samePlace(a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(strings.Replace(a, "localhost:", "127.0.0.1:", 1))
	hostB, portB, errB := net.SplitHostPort(strings.Replace(b, "localhost:", "127.0.0.1:", 1))
	everywhere := slices.Contains([]string{"", "0.0.0.0", "::"}, hostA)
	return errA == nil && errB == nil && portA == portB && portA != "0" && hostA == hostB && !everywhere
}

// CoreServer is one of the servers that keep the realm.
type CoreServer struct {
	// ID is the server's id. Before the realm is founded, it is the position in the list
	// sorted by name, from 1.
	ID   uint64
	Seat uint64 // first replica of the realm group; when the realm is founded, equal to ID
	Name string
	Addr string // of its peer listener
}

// CoreServers parses the core list, sorted by name.
func (c *Config) CoreServers() ([]CoreServer, error) {
	list, err := parseCore(c.Core)
	if err == nil {
		err = c.checkNumber(list)
	}
	if err != nil {
		return nil, fmt.Errorf("core: %w", err)
	}
	return list, nil
}

// checkNumber refuses a list with which no realm can be founded. It accepts any list if this
// server only looks for the realm in it, because the realm exists already or other servers
// found it.
func (c *Config) checkNumber(core []CoreServer) error {
	if c.hasRealm() || !slices.ContainsFunc(core, func(s CoreServer) bool { return s.Name == c.Name }) {
		return nil
	}
	if n := len(core); n%2 == 0 || n > catalog.MaxCore {
		return fmt.Errorf("%d servers; there must be 1, 3, 5 or 7, so that a majority is always more than half", n)
	}
	return nil
}

func parseCore(core string) ([]CoreServer, error) {
	if strings.TrimSpace(core) == "" {
		return nil, errors.New("no core servers; set --core to NAME=HOST:PORT for each, with commas between")
	}
	var list []CoreServer
	for _, item := range strings.Split(core, ",") {
		if strings.TrimSpace(item) == "" {
			return nil, errors.New("an entry is empty; write NAME=HOST:PORT between the commas, or remove the extra comma")
		}
		name, addr, ok := strings.Cut(item, "=")
		if !ok {
			return nil, fmt.Errorf("%q is not NAME=HOST:PORT", item)
		}
		name, addr = strings.TrimSpace(name), strings.TrimSpace(addr)
		if err := message.ValidName(name); err != nil {
			return nil, fmt.Errorf("%q: %w", item, err)
		}
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return nil, fmt.Errorf("%q: %q is not HOST:PORT", item, addr)
		}
		list = append(list, CoreServer{Name: name, Addr: addr})
	}
	slices.SortFunc(list, func(a, b CoreServer) int { return strings.Compare(a.Name, b.Name) })
	for i := range list {
		list[i].ID, list[i].Seat = uint64(i+1), uint64(i+1)
		if i > 0 && list[i].Name == list[i-1].Name {
			return nil, fmt.Errorf("%s is named twice", list[i].Name)
		}
	}
	return list, nil
}

// A server has two certificates: one for clients and operators, and one for other servers.
// The second one should have an authority of its own, so that no client can pass for a server.

// validateTLS makes the paths of the certificates absolute, and returns what is wrong.
func (c *Config) validateTLS(source func(key string) string) (errs []error) {
	for _, f := range []struct {
		key  string
		path *string
	}{
		{"tls_cert", &c.TLSCert}, {"tls_key", &c.TLSKey}, {"tls_ca", &c.TLSCA},
		{"peer_tls_cert", &c.PeerTLSCert}, {"peer_tls_key", &c.PeerTLSKey}, {"peer_tls_ca", &c.PeerTLSCA},
		{"issuer_ca", &c.IssuerCA},
	} {
		if *f.path == "" {
			continue
		}
		abs, err := filepath.Abs(*f.path)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", source(f.key), err))
			continue
		}
		*f.path = abs
	}
	if (c.TLSCert == "") != (c.TLSKey == "") || c.TLSCA != "" && c.TLSCert == "" {
		errs = append(errs, fmt.Errorf("%s: the server needs its certificate and its key; give --tls-cert and --tls-key", source("tls_cert")))
	}
	if given := c.peerFiles(); given.Given() && (given.Cert == "" || given.Key == "" || given.CA == "") {
		errs = append(errs, fmt.Errorf("%s: servers check each other; give --peer-tls-cert, --peer-tls-key and --peer-tls-ca", source("peer_tls_cert")))
	}
	if _, err := parseIssuerTokens(c.IssuerTokens); err != nil {
		errs = append(errs, fmt.Errorf("%s: %w", source("issuer_tokens"), err))
	}
	return errs
}

func (c *Config) peerFiles() certs.Files {
	return certs.Files{Cert: c.PeerTLSCert, Key: c.PeerTLSKey, CA: c.PeerTLSCA}
}

// openTLS reads the certificates.
func (c *Config) openTLS(logger *slog.Logger) (t listeners.TLS, err error) {
	t.Plain, t.Members, t.Logger = c.Insecure, c.TLSCA != "", logger
	if c.TLSCert != "" {
		if t.Own, err = certs.Keep(certs.Files{Cert: c.TLSCert, Key: c.TLSKey, CA: c.TLSCA}, logger); err != nil {
			return t, fmt.Errorf("tls: %w", err)
		}
	}
	if c.PeerTLSCert == "" {
		return t, nil
	}
	if t.Peer, err = certs.Keep(c.peerFiles(), logger); err != nil {
		return t, fmt.Errorf("peer-tls: %w", err)
	}
	if name := t.Peer.Name(); name != c.Name {
		return t, fmt.Errorf("peer-tls-cert: %s has the common name %q, and this server is %s; issue a certificate for that name", c.PeerTLSCert, name, c.Name)
	}
	return t, nil
}

func validLogLevel(level string) error {
	_, err := loglevel.Parse(level)
	return err
}

func validTraceEndpoint(endpoint string) error {
	if endpoint == "" {
		return nil
	}
	_, err := spans.ParseEndpoint(endpoint)
	return err
}

// opsHosts returns the names of this server.
func (c *Config) opsHosts() []string {
	names := append(ops.GivenHosts(c.OpsHosts), "localhost", "*.localhost")
	addresses := []string{c.ListenOps, c.ListenHTTP, c.ListenAMQPAPI, c.ListenClient, c.AdvertiseClient, c.AdvertisePeer}
	core, _ := parseCore(c.Core) // OpenOn has checked it
	for _, s := range core {
		if s.Name == c.Name {
			addresses = append(addresses, s.Addr)
		}
	}
	for _, a := range addresses {
		if host, _, err := net.SplitHostPort(a); err == nil && host != "" {
			names = append(names, ops.PlainHost(host))
		}
	}
	if own, err := os.Hostname(); err == nil {
		names = append(names, ops.PlainHost(own))
	}
	return names
}

// parseIssuerTokens returns the files of --issuer-tokens by address. Its errors do not quote the value,
// in which someone may have put the token itself.
func parseIssuerTokens(list string) (map[string]string, error) {
	if strings.TrimSpace(list) == "" {
		return nil, nil
	}
	files := map[string]string{}
	for i, item := range strings.Split(list, ",") {
		cut := strings.LastIndexByte(item, '=') // an address may have one too
		address, err := url.Parse(strings.TrimSpace(item[:max(cut, 0)]))
		file := strings.TrimSpace(item[cut+1:])
		if err != nil || address.Scheme != "https" || address.Host == "" || file == "" {
			return nil, fmt.Errorf("entry %d is not URL=FILE with an address that begins with https://", i+1)
		}
		files[address.String()] = file
	}
	return files, nil
}

// stateDir returns the path of the state directory.
func (c *Config) stateDir() string {
	if c.StateDir != "" {
		return c.StateDir
	}
	return filepath.Join(c.Data, "state")
}
