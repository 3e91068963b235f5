package tlscmd

import (
	"bytes"
	"embed"
	"errors"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// installation is what perdure init writes. The templates read its exported fields.
//
// Certificates, configurations, the definition and the balancer must agree on names, ports and paths. So all come from this one value.
// Each machine gets a directory with all that it needs, and with no key of another machine, of a user or of a CA. For example,
// production/mq1 becomes /etc/perdure on mq1. The layout is that of perdure tls init, so perdure tls issue renews and extends it.
type installation struct {
	Dir, Realm, ByteLimit string
	Servers               []coreServer
	Balancer              string
	PlainLogins           string // the networks of programs without TLS
	BackupTo              string
	BackupDir             string   // BackupTo, if that is a directory
	Variables             []string // the names in the servers' file of variables

	proxies     string
	bucketFiles []text
}

// The directories beside those of the servers, and the files that all servers have in common. The templates have these names too.
const (
	adminUser   = "admin"
	appUser     = "app"
	balancerDir = "balancer"

	definitionFile = "realm.yaml"
	variablesFile  = "server.env"
	bucketCAFile   = "bucket-ca.crt"
	scriptFile     = "install.sh"
)

//go:embed templates
var templateFiles embed.FS

func templates() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"address": net.JoinHostPort,
		"join":    strings.Join,
		"quote":   cli.ShellQuote,
		"remote":  func(host string) string { return net.JoinHostPort(host, "") }, // the home directory, for scp
	}).ParseFS(templateFiles, "templates/*"))
}

func (in *installation) render(name string) ([]byte, error) {
	var b bytes.Buffer
	err := templates().ExecuteTemplate(&b, name, in)
	return b.Bytes(), err
}

// BalancedPorts returns the ports that the balancer passes on, by name.
func (*installation) BalancedPorts() map[string]string {
	return map[string]string{"grpc": clientPort, "console": opsPort, "http": httpPort, "amqp": amqpPort, "amqp-api": amqpAPIPort}
}

// PlainPorts returns the ports at which programs for RabbitMQ expect no TLS, by name. The balancer passes them on to the ports with TLS, which accept both.
func (in *installation) PlainPorts() map[string]string {
	if in.PlainLogins == "" || in.Balancer == "" {
		return nil
	}
	return map[string]string{"amqp": "5672", "amqp-api": "15672"}
}

// Connect returns the value of --connect for all servers.
func (in *installation) Connect() string {
	var addresses []string
	for _, s := range in.Servers {
		addresses = append(addresses, net.JoinHostPort(s.Host, clientPort))
	}
	return strings.Join(addresses, ",")
}

// write fills the empty directory.
func (in *installation) write() error {
	if err := write(in.Dir, text{".gitignore", []byte("# This directory has private keys.\n*\n")}); err != nil {
		return err
	}
	if err := createAuthorities(in.Dir); err != nil {
		return err
	}
	for _, name := range []string{adminUser, appUser} {
		if _, err := issueClient(in.Dir, name, year); err != nil {
			return err
		}
	}
	for _, s := range in.Servers {
		if err := in.writeServer(s); err != nil {
			return err
		}
	}
	if in.Balancer == "" {
		return nil
	}
	to, err := directory(in.Dir, balancerDir)
	if err != nil {
		return err
	}
	return errors.Join(
		copyExisting(in.Dir, to, clientCA+".crt"),
		in.writeTemplate("haproxy.cfg", to, "haproxy.cfg"),
		in.writeTemplate("install-balancer.sh", to, scriptFile),
	)
}

func (in *installation) writeServer(s coreServer) error {
	to, err := issueServer(in.Dir, s.Name, []string{s.Host, in.Balancer}, year)
	if err != nil {
		return err
	}
	config := s.configuration(in.Servers, usualPlace) +
		setting("listen_amqp", listenAddress(s.Host, amqpPort)) +
		setting("listen_amqp_api", listenAddress(s.Host, amqpAPIPort)) +
		setting("setup_realm", path.Join(usualPlace, definitionFile))
	if in.proxies != "" {
		config += setting("trusted_proxies", in.proxies)
	}
	if in.PlainLogins != "" {
		// Behind a balancer, the password travels without TLS twice, so the server must know both ways.
		config += setting("plain_logins", strings.Trim(in.PlainLogins+","+in.proxies, ","))
	}
	if in.BackupTo != "" {
		config += setting("backup_to", in.BackupTo)
	}
	return errors.Join(
		write(to, text{"server.yaml", []byte(config)}),
		write(to, in.bucketFiles...),
		in.writeTemplate(definitionFile, to, definitionFile),
		in.writeTemplate("install-server.sh", to, scriptFile),
	)
}

func (in *installation) writeTemplate(name, dir, file string) error {
	content, err := in.render(name)
	if err != nil {
		return err
	}
	return write(dir, text{file, content})
}

// copyExisting copies those of the named files that exist in one directory to another.
func copyExisting(from, to string, names ...string) error {
	var files []text
	for _, name := range names {
		content, err := os.ReadFile(filepath.Join(from, name))
		if err == nil {
			files = append(files, text{name, content})
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return write(to, files...)
}
