package tlscmd

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server"
)

// InitCommand returns perdure init.
func InitCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Write a production installation for a list of machines",
		Long: "Writes a directory for each server, with its certificates, its configuration, a secured first\n" +
			"definition and install.sh. It also writes the CAs, certificates for the users admin and app, and\n" +
			"with --balancer the files for HAProxy. Then it prints the remaining steps.\n\n" +
			"For a bucket, the servers get AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_ENDPOINT_URL and similar\n" +
			"variables of this command. So give it keys that are meant for the servers.\n\n" +
			"The command connects to nothing, and never replaces a file.",
		Example: "  perdure init --servers mq1,mq2,mq3 --backup-to s3://acme-backups/perdure\n" +
			"  perdure init --servers mq1,mq2,mq3 --balancer mq.example.com --trusted-proxies 10.0.0.9\n" +
			"  perdure init --servers mq1,mq2,mq3 --plain-logins 10.0.0.0/24",
		Args: cli.NoArgs,
	}
	var in installation
	f := cmd.Flags()
	servers := f.StringSlice("servers", nil, "machines of the core servers, as HOST or NAME=HOST; may be repeated")
	f.StringVar(&in.Balancer, "balancer", "", "DNS name or address at which clients reach the load balancer")
	proxies := f.StringSlice("trusted-proxies", nil, "IP addresses from which the balancer connects to the servers; may be repeated")
	plain := f.StringSlice("plain-logins", nil, "networks whose programs may send passwords without TLS, as IP or NETWORK/BITS; may be repeated")
	f.StringVar(&in.BackupTo, "backup-to", "", "s3://BUCKET/PREFIX for hourly backups, or a directory that all servers mount")
	f.StringVar(&in.Realm, "realm", "production", "name of the realm")
	f.StringVar(&in.ByteLimit, "byte-limit", "4GiB", "limit of each of the two stores, and of the virtual host")
	f.StringVar(&in.Dir, "dir", "production", "new directory for the files")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		in.Servers, err = parseServers(cmd, withNames(*servers))
		if err != nil {
			return err
		}
		in.Dir, in.proxies = filepath.Clean(in.Dir), strings.Join(*proxies, ",")
		in.PlainLogins = strings.Trim(strings.Join(*plain, ","), ", ")
		if err := errors.Join(in.checkServers(), in.checkBalancer(), in.checkNetworks(), in.readBackupSettings(p)); err != nil {
			return cli.Usagef(cmd, "%w", err)
		}
		if err := in.checkDefinition(); err != nil {
			return cli.Usagef(cmd, "--realm or --byte-limit: %w", err)
		}
		if err := os.Mkdir(in.Dir, 0o700); errors.Is(err, fs.ErrExist) {
			return cli.Usagef(cmd, "%s is there already, and was not changed; choose another --dir, or renew certificates with perdure tls issue", in.Dir)
		} else if err != nil {
			return err
		}
		if err := in.write(); err != nil {
			return errors.Join(err, os.RemoveAll(in.Dir)) // this run has created it
		}
		if in.BackupTo == "" {
			fmt.Fprintln(p.Stderr, "perdure: warning: without --backup-to, the servers make no backups")
		}
		return templates().ExecuteTemplate(p.Stdout, "steps.txt", &in)
	}
	return cmd
}

// withNames names the servers that have only a host: mq1 for mq1.example.com, and s1 for an IP address in the first place.
func withNames(given []string) []string {
	named := slices.Clone(given)
	for i, entry := range given {
		hosts := hostsOnly([]string{entry})
		if strings.Contains(entry, "=") || len(hosts) == 0 || !isHost(hosts[0]) {
			continue
		}
		name, _, _ := strings.Cut(hosts[0], ".")
		if _, err := netip.ParseAddr(hosts[0]); err == nil {
			name = fmt.Sprint("s", i+1)
		}
		named[i] = name + "=" + entry
	}
	return named
}

// plainName matches the names that need no quotes, in a shell or in HAProxy's file.
var plainName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_-]*$`)

func (in *installation) checkServers() error {
	if len(in.Servers) == 0 {
		return errors.New("--servers is missing; list the machines, as in --servers mq1,mq2,mq3")
	}
	for i, s := range in.Servers {
		switch {
		case !plainName.MatchString(s.Name):
			return fmt.Errorf("--servers: the name %q may have only letters, digits, - and _", s.Name)
		case slices.Contains([]string{adminUser, appUser, balancerDir}, strings.ToLower(s.Name)):
			return fmt.Errorf("--servers: the installation needs the name %s itself; give another, as in s%d=%s", s.Name, i+1, s.Host)
		case s.hadPort:
			return fmt.Errorf("--servers: %s has a port; give only its host, because each server has the usual ports", s.Name)
		case !namesMachine(s.Host):
			return fmt.Errorf("--servers: other machines cannot reach %s; for servers on this machine, use perdure dev", s.Host)
		case slices.ContainsFunc(in.Servers[:i], func(o coreServer) bool { return strings.EqualFold(o.Host, s.Host) }):
			return fmt.Errorf("--servers: %s is given twice; each server needs a machine of its own", s.Host)
		case strings.EqualFold(s.Host, in.Balancer):
			return fmt.Errorf("--balancer: %s is a server; the balancer has the same ports, so it needs a machine of its own", s.Host)
		}
	}
	return nil
}

// namesMachine reports whether a host can mean the same machine everywhere.
func namesMachine(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return !ip.IsLoopback() && !ip.IsUnspecified() && ip.Zone() == ""
	}
	return isHost(host) && !strings.EqualFold(host, "localhost")
}

func (in *installation) checkBalancer() error {
	switch {
	case in.Balancer == "" && in.proxies == "":
		return nil
	case in.Balancer == "":
		return errors.New("--trusted-proxies needs --balancer, because the certificates must have the balancer's name")
	case !namesMachine(in.Balancer):
		return fmt.Errorf("--balancer %q: give the DNS name or IP address at which other machines reach it, without a port", in.Balancer)
	case strings.Trim(in.proxies, ", ") == "":
		return errors.New("--balancer needs --trusted-proxies with the IP address of its machine; otherwise the servers take all its callers for one")
	}
	return nil
}

func (in *installation) checkNetworks() error {
	// Only the lists can be wrong in this configuration.
	_, err := server.Config{Name: "s1", Data: in.Dir, Core: "s1=127.0.0.1:" + peerPort, TrustedProxies: in.proxies, PlainLogins: in.PlainLogins}.Complete()
	if err != nil {
		return errors.New(strings.NewReplacer("trusted_proxies", "--trusted-proxies", "plain_logins", "--plain-logins").Replace(err.Error()))
	}
	return nil
}

func (in *installation) checkDefinition() error {
	definition, err := in.render(definitionFile)
	if err != nil {
		return err
	}
	var site realm.Site
	for _, s := range in.Servers {
		site.Core = append(site.Core, s.Name)
	}
	_, _, err = site.Read(definitionFile, definition)
	return err
}
