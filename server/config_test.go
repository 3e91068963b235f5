package server

import (
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/spf13/pflag"

	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// load loads a configuration as the command line does. file is YAML, "" for
// none.
func load(t *testing.T, file string, environ []string, args ...string) (Config, error) {
	t.Helper()
	f := pflag.NewFlagSet("server", pflag.ContinueOnError)
	Flags(f)
	if file != "" {
		path := filepath.Join(t.TempDir(), "server.yaml")
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		args = slices.Concat(args, []string{"--config", path})
	}
	if err := f.Parse(args); err != nil {
		t.Fatal(err)
	}
	return LoadConfig(f, environ)
}

// enough is what every configuration needs, here that of an auxiliary server.
var enough = []string{"--name", "s1", "--data", "/data", "--core", "s9=127.0.0.1:9"}

// settings has every key, with its default and three different values.
var settings = []struct {
	key                  string
	field                func(*Config) any
	def, file, env, flag string
}{
	{"name", func(c *Config) any { return c.Name }, "", "file", "env", "flag"},
	{"data", func(c *Config) any { return c.Data }, "", "/file", "/env", "/flag"},
	{"state_dir", func(c *Config) any { return c.StateDir }, "", "/file", "/env", "/flag"},
	{"audit_log", func(c *Config) any { return c.AuditLog }, "", "/file", "/env", "/flag"},
	{"load", func(c *Config) any { return c.Load }, "false", "true", "false", "true"},
	{"listen_client", func(c *Config) any { return c.ListenClient }, "127.0.0.1:7400", "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"},
	{"listen_peer", func(c *Config) any { return c.ListenPeer }, "127.0.0.1:7401", "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"},
	{"listen_ops", func(c *Config) any { return c.ListenOps }, "127.0.0.1:7402", "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"},
	{"advertise_client", func(c *Config) any { return c.AdvertiseClient }, "", "a:1", "b:1", "c:1"},
	{"advertise_peer", func(c *Config) any { return c.AdvertisePeer }, "", "a:1", "b:1", "c:1"},
	{"core", func(c *Config) any { return c.Core }, "", "f=127.0.0.1:1", "e=127.0.0.1:1", "g=127.0.0.1:1"},
	{"region", func(c *Config) any { return c.Region }, "", "file", "env", "flag"},
	{"insecure", func(c *Config) any { return c.Insecure }, "false", "true", "false", "true"},
	{"tls_cert", func(c *Config) any { return c.TLSCert }, "", "/file", "/env", "/flag"},
	{"tls_key", func(c *Config) any { return c.TLSKey }, "", "/file", "/env", "/flag"},
	{"tls_ca", func(c *Config) any { return c.TLSCA }, "", "/file", "/env", "/flag"},
	{"peer_tls_cert", func(c *Config) any { return c.PeerTLSCert }, "", "/file", "/env", "/flag"},
	{"peer_tls_key", func(c *Config) any { return c.PeerTLSKey }, "", "/file", "/env", "/flag"},
	{"peer_tls_ca", func(c *Config) any { return c.PeerTLSCA }, "", "/file", "/env", "/flag"},
	{"issuer_ca", func(c *Config) any { return c.IssuerCA }, "", "/file", "/env", "/flag"},
	{"issuer_tokens", func(c *Config) any { return c.IssuerTokens }, "", "https://a.example=/file", "https://a.example=/env", "https://a.example=/flag"},
	{"log_level", func(c *Config) any { return c.LogLevel }, "info", "debug", "warn", "error"},
	{"log_format", func(c *Config) any { return c.LogFormat }, "text", "json", "text", "json"},
	{"trace_endpoint", func(c *Config) any { return c.TraceEndpoint }, "", "http://file:4318", "http://env:4318", "http://flag:4318"},
	{"listen_http", func(c *Config) any { return c.ListenHTTP }, "", "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"},
	{"listen_amqp_api", func(c *Config) any { return c.ListenAMQPAPI }, "", "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"},
	{"listen_amqp", func(c *Config) any { return c.ListenAMQP }, "", "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"},
	{"http_origins", func(c *Config) any { return c.HTTPOrigins }, "", "https://file.example", "https://env.example", "https://flag.example"},
	{"ops_hosts", func(c *Config) any { return c.OpsHosts }, "", "file.example", "env.example", "flag.example"},
	{"plain_logins", func(c *Config) any { return c.PlainLogins }, "", "10.0.0.1", "10.0.0.0/8, ::1", "0.0.0.0/0"},
	{"trusted_proxies", func(c *Config) any { return c.TrustedProxies }, "", "10.0.0.1", "10.0.0.0/8, ::1", "fd00::/8"},
	{"open_admin_api", func(c *Config) any { return c.OpenAdminAPI }, "false", "true", "false", "true"},
	{"no_admin_api", func(c *Config) any { return c.NoAdminAPI }, "false", "true", "false", "true"},
	{"no_lean_transport", func(c *Config) any { return c.NoLeanTransport }, "false", "true", "false", "true"},
	{"backup_to", func(c *Config) any { return c.BackupTo }, "", "/file", "s3://env/perdure", "/flag"},
	{"backup_every", func(c *Config) any { return c.BackupEvery.String() }, "1h0m0s", "1s", "2s", "3s"},
	{"backup_keep", func(c *Config) any { return strconv.Itoa(c.BackupKeep) }, "24", "1", "2", "3"},
	{"memory_limit", func(c *Config) any { return c.MemoryLimit }, "", "1GiB", "off", "auto"},
	{"setup_realm", func(c *Config) any { return c.SetupRealm }, "", "file", "env", "flag"},
	{"setup_user", func(c *Config) any { return c.SetupUser }, "", "file", "env", "flag"},
	{"setup_password", func(c *Config) any { return c.SetupPassword }, "", "file", "env", "flag"},
	{"setup_password_file", func(c *Config) any { return c.SetupPasswordFile }, "", "file", "env", "flag"},
	{"setup_definitions", func(c *Config) any { return c.SetupDefinitions }, "", "file", "env", "flag"},
	{"setup_open", func(c *Config) any { return c.SetupOpen }, "false", "true", "false", "true"},
	{"allow_network_filesystem", func(c *Config) any { return c.NetworkFS }, "false", "true", "false", "true"},
}

// companions returns the flags without which a key is not valid.
func companions(key string) (args []string) {
	all := []string{"tls_cert", "tls_key"}
	switch {
	case strings.HasPrefix(key, "setup_password"):
		return []string{"--setup-user", "admin"}
	case key == "setup_definitions":
		return []string{"--listen-amqp", "127.0.0.1:1"}
	case strings.HasPrefix(key, "peer_tls_"):
		all = []string{"peer_tls_cert", "peer_tls_key", "peer_tls_ca"}
	case !strings.HasPrefix(key, "tls_"):
		return nil
	}
	for _, other := range all {
		if other != key {
			args = append(args, "--"+strings.ReplaceAll(other, "_", "-"), "/other")
		}
	}
	return args
}

func text(v any) string {
	if b, ok := v.(bool); ok {
		return map[bool]string{true: "true", false: "false"}[b]
	}
	return v.(string)
}

// File < environment < flag, for every key there is.
func TestPrecedence(t *testing.T) {
	if n := reflect.TypeFor[Config]().NumField() - 1; n != len(settings) { // alone has no key
		t.Fatalf("%d keys, %d in this test", n, len(settings))
	}
	for _, s := range settings {
		flag := "--" + strings.ReplaceAll(s.key, "_", "-") + "="
		env := "PERDURE_" + strings.ToUpper(s.key) + "="
		file := s.key + ": '" + s.file + "'\n"
		base := []string{}
		for i := 0; i < len(enough); i += 2 {
			if enough[i]+"=" != flag {
				base = append(base, enough[i], enough[i+1])
			}
		}
		alone := base
		base = append(base, companions(s.key)...)
		for _, tc := range []struct {
			source, file string
			environ      []string
			args         []string
			want         string
		}{
			{"default", "", nil, alone, s.def},
			{"file", file, nil, base, s.file},
			{"environment", file, []string{env + s.env}, base, s.env},
			{"flag", file, []string{env + s.env}, slices.Concat(base, []string{flag + s.flag}), s.flag},
			{"flag over file", file, nil, slices.Concat(base, []string{flag + s.flag}), s.flag},
			{"environment alone", "", []string{"HOME=/root", env + s.env}, base, s.env},
		} {
			if tc.want == "" && tc.source == "default" && len(base) < len(enough) {
				continue // a key that must be given
			}
			c, err := load(t, tc.file, tc.environ, tc.args...)
			if err != nil {
				t.Errorf("%s from %s: %v", s.key, tc.source, err)
			} else if got := text(s.field(&c)); got != tc.want {
				t.Errorf("%s from %s: %q, want %q", s.key, tc.source, got, tc.want)
			}
		}
	}
}

func TestConfigFileOfTheEnvironment(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.json")
	if err := os.WriteFile(path, []byte(`{"region": "north"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := load(t, "", []string{"PERDURE_CONFIG=" + path}, enough...)
	if err != nil || c.Region != "north" {
		t.Errorf("region %q: %v", c.Region, err)
	}
	// A flag names another file.
	if c, err = load(t, "region: south", []string{"PERDURE_CONFIG=" + path}, enough...); err != nil || c.Region != "south" {
		t.Errorf("region %q: %v", c.Region, err)
	}
}

// The error lists all problems at once, each with its remedy.
func TestConfigErrors(t *testing.T) {
	for _, tc := range []struct {
		name    string
		file    string
		environ []string
		args    []string
		want    []string
	}{
		{"nothing given", "", nil, nil, []string{"name: ", "set --name", "data: ", "set --data", "core: ", "set --core"}},
		{"unknown key", "lisen_client: 127.0.0.1:1\n", nil, enough, []string{`unknown key "lisen_client"`, `did you mean "listen_client"?`}},
		{"nested key", "log:\n  level: debug\n", nil, enough, []string{`unknown key "log.level"`, `"log_level"`}},
		{"unknown variable", "", []string{"PERDURE_LOG_LEVLE=debug"}, enough, []string{"PERDURE_LOG_LEVLE", `did you mean "PERDURE_LOG_LEVEL"?`}},
		{"no such file", "", nil, append([]string{"--config", "/nowhere.yaml"}, enough...), []string{"/nowhere.yaml does not exist"}},
		{"no YAML", "name: [", nil, enough, []string{"server.yaml"}},
		{"no address", "", nil, append([]string{"--listen-ops", "7402"}, enough...), []string{`--listen-ops: "7402" is not HOST:PORT`}},
		{"beyond loopback", "", nil, append([]string{"--listen-client", "0.0.0.0:7400"}, enough...), []string{"--listen-client: 0.0.0.0:7400", "--insecure"}},
		{"a certificate without its key", "", nil, append([]string{"--tls-cert", "a"}, enough...), []string{"--tls-cert", "--tls-key"}},
		{"an authority without a certificate", "", nil, append([]string{"--tls-ca", "a"}, enough...), []string{"--tls-cert"}},
		{"a server that checks no other", "", nil, append([]string{"--peer-tls-cert", "a", "--peer-tls-key", "a"}, enough...), []string{"--peer-tls-ca"}},
		{"TLS on the wrong listener", "", nil, append([]string{"--listen-peer", ":7401", "--tls-cert", "a", "--tls-key", "a"}, enough...), []string{"--listen-peer: :7401", "--peer-tls-cert"}},
		{"all interfaces", "", nil, append([]string{"--listen-peer", ":7401"}, enough...), []string{"--listen-peer: :7401", "--insecure"}},
		{"a name", "", nil, append([]string{"--listen-ops", "example.org:7402"}, enough...), []string{"--listen-ops: example.org:7402"}},
		{"log level", "", nil, append([]string{"--log-level", "loud", "--log-format", "xml"}, enough...), []string{`--log-level: "loud"`, `--log-format: "xml"`}},
		{"reserved name", "", nil, append(enough, "--name", "_s1"), []string{"name: ", "'_'"}},
		{"no boolean", "Insecure: perhaps\n", nil, enough, []string{"config: ", "server.yaml: Insecure: ", `"perhaps" is neither true nor false`}},
		{"no boolean variable", "", []string{"PERDURE_INSECURE=perhaps"}, enough, []string{`PERDURE_INSECURE: "perhaps" is neither true nor false`}},
		{"a number", "name: 7\n", nil, enough, []string{"server.yaml: name: 7 is no text; write it in quotes"}},
		{"a port alone", "listen_amqp: 5671\n", nil, enough, []string{`"5671" is not HOST:PORT`}},
		{"a boolean", "region: true\n", nil, enough, []string{"region: true is no text; write it in quotes"}},
		{"a list", "core: [s1=127.0.0.1:7401]\n", nil, enough, []string{"server.yaml: core: it has a list; write one text, as in s1=127.0.0.1:7401,"}},
		{"a table", "core:\n  s1: 127.0.0.1:7401\n", nil, enough, []string{"core: it has keys and values; write one text"}},
		{"a level in the file", "log_level: loud\n", nil, enough, []string{`server.yaml: log_level: "loud" is not valid; use one of debug`}},
		{"a level in the environment", "", []string{"PERDURE_LOG_LEVEL=loud"}, enough, []string{`PERDURE_LOG_LEVEL: "loud" is not valid; use one of`}},
		{"another port", "", nil, append([]string{"--core", "s1=127.0.0.1:7411"}, enough[:4]...), []string{"--core: this server, s1, is listed at 127.0.0.1:7411, but --listen-peer is 127.0.0.1:7401"}},
		{"another port told", "advertise_peer: h:7402\n", nil, append([]string{"--core", "s1=127.0.0.1:7411"}, enough[:4]...), []string{"listed at 127.0.0.1:7411, but config: ", "server.yaml: advertise_peer is h:7402"}},
	} {
		_, err := load(t, tc.file, tc.environ, tc.args...)
		if err == nil {
			t.Errorf("%s: no error", tc.name)
			continue
		}
		for _, want := range tc.want {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: no %q in: %v", tc.name, want, err)
			}
		}
	}
}

// If the file cannot be read, the error reports only that: missing values may be in the
// file.
func TestConfigFileThatCannotBeRead(t *testing.T) {
	dir := t.TempDir()
	for name, want := range map[string]string{
		"none.yaml":   " does not exist",
		"server.conf": ": unknown kind of file; its name must end with .yaml, .yml, .json, .toml",
		"bad.yaml":    " is not valid YAML: ",
		"bad.json":    " is not valid JSON: ",
		"bad.toml":    " is not valid TOML: ",
	} {
		path := filepath.Join(dir, name)
		if name != "none.yaml" {
			if err := os.WriteFile(path, []byte("name: [s1"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, err := load(t, "", nil, "--config", path)
		if err == nil || !strings.HasPrefix(err.Error(), "config: "+path+want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v, want %q and nothing else", name, err, want)
		}
		for _, library := range []string{"yaml: ", "json: ", "toml: ", "parsing config", "decod", "unconvertible", "Unsupported"} {
			if err != nil && strings.Contains(err.Error(), library) {
				t.Errorf("%s: %v speaks of a library", name, err)
			}
		}
	}
}

// In the core list, this server may have its listen address or its advertised address.
func TestOwnCoreEntry(t *testing.T) {
	for _, args := range [][]string{
		{"--core", "s1=127.0.0.1:7401"},
		{"--core", "s1=example.org:7401"},
		{"--core", "s1=proxy:9", "--advertise-peer", "proxy:9"},
		{"--core", "s1=127.0.0.1:7401", "--advertise-peer", "proxy:9"},
		{"--core", "s1=127.0.0.1:5", "--listen-peer", "127.0.0.1:0"},
		{"--core", "s2=127.0.0.1:5"},
	} {
		if _, err := load(t, "", nil, append(args, "--name", "s1", "--data", "/data")...); err != nil {
			t.Errorf("%v: %v", args, err)
		}
	}
}

func TestInsecureAndOtherPrograms(t *testing.T) {
	c, err := load(t, "", nil, append([]string{"--listen-client", "0.0.0.0:7400", "--insecure"}, enough...)...)
	if err != nil || c.ListenClient != "0.0.0.0:7400" {
		t.Errorf("insecure: %v", err)
	}
	for _, loopback := range []string{"localhost:1", "127.0.0.9:1", "[::1]:1"} {
		if _, err := load(t, "", nil, append([]string{"--listen-client", loopback}, enough...)...); err != nil {
			t.Errorf("%s: %v", loopback, err)
		}
	}
	// Variables of other commands are ignored.
	if _, err := load(t, "", []string{"PERDURE_CONNECT=127.0.0.1:1", "PERDURE_TIMEOUT=1s"}, enough...); err != nil {
		t.Error(err)
	}
}

func TestCoreServers(t *testing.T) {
	good := Config{Core: " s3=h:3, s1=h:1,s2=h:2 "}
	list, err := good.CoreServers()
	if err != nil || len(list) != 3 {
		t.Fatalf("%v: %v", list, err)
	}
	for i, c := range list {
		if c.ID != uint64(i+1) || c.Name != []string{"s1", "s2", "s3"}[i] {
			t.Errorf("place %d: %+v", i, c)
		}
	}
	for core, want := range map[string]string{
		"":                     "no core servers",
		"s1":                   "not NAME=HOST:PORT",
		"s1=h":                 "not HOST:PORT",
		"=h:1":                 "empty",
		"s1=h:1,s1=h:2,s2=h:3": "named twice",
		"s1=h:1,s2=h:2":        "2 servers",
		"a=h:1,b=h:1,c=h:1,d=h:1,e=h:1,f=h:1,g=h:1,h=h:1,i=h:1": "9 servers",
	} {
		name, _, _ := strings.Cut(core, "=")
		c := Config{Name: name, Core: core, Data: t.TempDir()}
		if _, err := c.CoreServers(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", core, err, want)
		}
	}
}

// Only servers that found a realm need a list with which one can be founded. Others look for the
// realm there.
func TestCoreServersToLookFor(t *testing.T) {
	c := Config{Name: "s1", Core: "s1=h:1,s2=h:2", Data: t.TempDir()}
	if err := datadir.WriteFile(c.Data, realmnode.ViewFile, nil); err != nil {
		t.Fatal(err)
	}
	if list, err := c.CoreServers(); err != nil || len(list) != 2 {
		t.Errorf("with the data of a realm: %v, %v", list, err)
	}
	c.Name, c.Data = "s3", t.TempDir()
	if list, err := c.CoreServers(); err != nil || len(list) != 2 {
		t.Errorf("an auxiliary server: %v, %v", list, err)
	}
}

// A file is read as its user saved it, whatever its kind.
func TestConfigFilesAsSaved(t *testing.T) {
	dir := t.TempDir()
	wide := func(text string) string {
		var b []byte
		for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
			b = append(b, byte(u), byte(u>>8))
		}
		return string(b)
	}
	for name, text := range map[string]string{
		"s.yaml": "region: Zürich\r\n", "s.json": `{"region": "Zürich"}`, "s.toml": "region = \"Zürich\"\r\n", "mac.toml": "load = true\rregion = \"Zürich\"\rlog_level = \"INFO\"\r", "S.YAML": "Region: ' Zürich '\n", "S.Json": `{"REGION": "Zürich\r\n"}`,
	} {
		for _, saved := range []string{text, "\ufeff" + text, wide(text)} {
			path := filepath.Join(dir, name)
			if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
				t.Fatal(err)
			}
			c, err := load(t, "", nil, append([]string{"--config", path}, enough...)...)
			if err != nil || c.Region != "Zürich" {
				t.Errorf("%s: %q: region %q, %v", name, saved, c.Region, err)
			}
		}
	}
	for _, tc := range []struct{ name, text, want string }{
		{"s.json", "{\"region\": \"Z\xfcrich\"}", "s.json cannot be read: line 1 is not UTF-8 text"},
		{"s.yaml", "region: Z\xfcrich", "s.yaml cannot be read: line 1 is not UTF-8 text"},
		{"s.toml", "region = 'Z\xfcrich'", "s.toml cannot be read: line 1 is not UTF-8 text"},
		{"s.yaml", "load: true\nregion:\u00a0north\n", "; line 2 has a character that only looks like a space (U+00A0): type a space"},
		{"s.json", `{"region": "a", "region": "b"}`, `s.json is not valid JSON: key "region" is given twice`},
		{"s.yaml", "region: a\nregion: b\n", "s.yaml is not valid YAML: line 2: mapping key \"region\" already defined at line 1"},
		{"s.toml", "region = 'a'\nregion = 'b'\n", "s.toml is not valid TOML: "},
		{"s.json", `{"region": "a", "Region": "b"}`, "s.json: Region and region are one key; remove one of them"},
		{"s.yaml", "region: a\nREGION: b\n", "s.yaml: REGION and region are one key; remove one of them"},
		{"s.toml", "region = 'a'\nRegion = 'b'\n", "s.toml: Region and region are one key; remove one of them"},
	} {
		path := filepath.Join(dir, tc.name)
		if err := os.WriteFile(path, []byte(tc.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := load(t, "", nil, append([]string{"--config", path}, enough...)...); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%q: %v, want %s", tc.text, err, tc.want)
		}
	}
}

// The list of core servers must have this server, under its name and address. Otherwise
// the configuration is refused, because the server would wait for itself.
func TestCoreAsTyped(t *testing.T) {
	c, err := load(t, "", []string{"PERDURE_NAME=s1\r", "PERDURE_REGION=\r", "PERDURE_CORE= s1 = 127.0.0.1:7401 , s2= h:1,s3 =h:2\r"}, "--data", "/data")
	if err != nil || c.Name != "s1" || c.Region != "" {
		t.Fatalf("%+v: %v", c, err)
	}
	list, err := c.CoreServers()
	if err != nil || len(list) != 3 || list[0] != (CoreServer{ID: 1, Seat: 1, Name: "s1", Addr: "127.0.0.1:7401"}) || list[2] != (CoreServer{ID: 3, Seat: 3, Name: "s3", Addr: "h:2"}) {
		t.Errorf("%+v: %v", list, err)
	}
	for core, want := range map[string]string{
		"s1=127.0.0.1:7401": "--core: it names s1, and --name is S1, which is another name; write both in the same letters",
		"s1=h:1,":           "an entry is empty",
		"a=localhost:7999":  "--core: it lists a at localhost:7999, which is --listen-peer of this server, S1; correct the name or the address",
	} {
		if _, err := load(t, "", nil, "--data", "/data", "--name", "S1", "--listen-peer", "127.0.0.1:7999", "--core", core); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", core, err, want)
		}
	}
}

// An older version accepted a line end in the name of the data directory. This version
// must not use a new, empty directory in place of that one.
func TestDirectoryWithTheEndOfALine(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(dir+"\r", 0o700); err != nil {
		t.Fatal(err)
	}
	environ := []string{"PERDURE_DATA=" + dir + "\r"}
	if _, err := load(t, "", environ, "--name", "s1", "--core", "s9=h:1"); err == nil || !strings.Contains(err.Error(), "PERDURE_DATA: ") || !strings.Contains(err.Error(), `data\r"`) {
		t.Errorf("%v, want the directory's name", err)
	}
	if err := os.Rename(dir+"\r", dir); err != nil {
		t.Fatal(err)
	}
	if c, err := load(t, "", environ, "--name", "s1", "--core", "s9=h:1"); err != nil || c.Data != dir {
		t.Errorf("%q: %v", c.Data, err)
	}
}

func TestValuesThatCannotBeMeant(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("${USED}", 0o700); err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{
		"data=${STATE_DIRECTORY}":       "has the variable ${STATE_DIRECTORY}",
		"data=/srv/$HOSTNAME/data":      "has the variable $HOSTNAME",
		`state-dir=%ProgramData%\state`: "has the variable %ProgramData%",
		"audit-log=~/audit.log":         "begins with ~",
		"data=%S/perdure":               "begins with %S",
		`data="/var/lib/perdure"`:       `begins with "`,
		"state-dir=s3://bucket/states":  "begins with s3://",
		"issuer-ca={{ ca }}":            "has the variable {{ ca }}",
		"issuer-tokens=https://a=~/t":   "a path has a variable",
		"name=$(POD)":                   "has the variable $(POD)",
		"core=s9=${PEER}:7401":          "has the variable ${PEER}",
		"core=s9=10.0.0.256:7401":       "neither an IP address",
		"core=s9=<host>:7401":           "neither an IP address",
		"listen-client=127.0.0.1:74000": "is not a port",
		"listen-ops=127.0.0.1:":         "is not a port",
		"advertise-client=example.org":  "is not HOST:PORT",
		"advertise-client=http://a":     "is not HOST:PORT",
		"advertise-peer=0.0.0.0:7401":   "for their own machine",

		"data=${USED}":                       "", // an earlier start may have put data there
		"state-dir=${USED}/state":            "",
		"data=/srv/c$/a~b/100%":              "",
		"advertise-peer=[fe80::1%eth0]:7401": "",
		"advertise-client=s_1.example.:7400": "",
	} {
		_, err := load(t, "", nil, append(slices.Clone(enough), "--"+flag)...)
		name, _, _ := strings.Cut(flag, "=")
		if want == "" && err != nil || want != "" && (err == nil || !strings.HasPrefix(err.Error(), "--"+name+": ") || !strings.Contains(err.Error(), want)) {
			t.Errorf("--%s: %v, want %q", flag, err, want)
		}
	}
}

func TestBackupSettings(t *testing.T) {
	all, _ := load(t, "backup_keep: 0\n", nil, enough...)
	if c, err := all.Complete(); err != nil || c.BackupKeep != math.MaxInt {
		t.Errorf("with 0, it keeps %d: %v", c.BackupKeep, err)
	}
	if c, err := load(t, "backup_keep: 7\n", []string{"PERDURE_BACKUP_FILE=main.state"}, enough...); err != nil || c.BackupKeep != 7 {
		t.Errorf("keeps %d: %v", c.BackupKeep, err)
	}
	for file, says := range map[string]string{
		"backup_keep: -2": "at least 1", "backup_keep: 1.5": "whole number", "backup_every: 60": "such as 30m", "backup_every: 1d": "such as 30m",
		"backup_every: 1ms": "at least 1s", "backup_to: s3://${BUCKET}": "variable", "backup_to: ~/backups": "backup_to",
	} {
		if _, err := load(t, file+"\n", nil, enough...); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", file, err)
		}
	}
}
