package tablecmd

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/certs"
)

// dialing has the flags for connections to table servers and front ends.
type dialing struct {
	files   certs.Files
	silence time.Duration
	keeper  *certs.Keeper // of a command that listens with TLS, else nil
}

func (d *dialing) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.DurationVar(&d.silence, "silence", client.DefaultTableSilence, "a table server or front end that is silent for so long has failed")
	f.StringVar(&d.files.CA, "table-tls-ca", "", "use TLS for tables, and accept certificates from this CA")
	f.StringVar(&d.files.Cert, "table-tls-cert", "", "certificate of this process for tables")
	f.StringVar(&d.files.Key, "table-tls-key", "", "its private key")
}

// options returns the options of the flags.
func (d *dialing) options() ([]client.RemoteTableOption, error) {
	options := []client.RemoteTableOption{client.TableSilence(d.silence)}
	if !d.files.Given() {
		return options, nil
	}
	config, err := d.files.Client()
	if err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	return append(options, client.TableTLS(config)), nil
}

// remote returns the table of some servers.
func (d *dialing) remote(cmd *cobra.Command, addresses string, more ...client.RemoteTableOption) (*client.RemoteTable, error) {
	options, err := d.options()
	if err != nil {
		return nil, err
	}
	r, err := client.NewRemoteTable(addresses, append(options, more...)...)
	if err != nil {
		return nil, cli.Usagef(cmd, "%w", err)
	}
	return r, nil
}

// listening has the flags of a table server or front end.
type listening struct {
	dialing
	address  string
	allow    []string
	insecure bool
}

func (l *listening) flags(cmd *cobra.Command, address string) {
	f := cmd.Flags()
	f.StringVar(&l.address, "listen", address, "address for queries")
	l.dialing.flags(cmd)
	f.StringSliceVar(&l.allow, "allow", nil, "names of the certificates that may read the table, or '*' for all of the CA; may be repeated")
	f.BoolVar(&l.insecure, "insecure", false, "accept connections without TLS, also from other machines")
}

// secure checks the flags, and returns the TLS configuration of the listener, or nil.
func (l *listening) secure(cmd *cobra.Command, logger *slog.Logger) (*tls.Config, error) {
	const all = "--table-tls-ca, --table-tls-cert and --table-tls-key"
	host, _, err := net.SplitHostPort(l.address)
	switch plain := !l.files.Given(); {
	case err != nil:
		return nil, cli.Usagef(cmd, "--listen %q: want HOST:PORT, as in 127.0.0.1:7500", l.address)
	case cmd.Flags().Changed("allow") && len(l.allow) == 0:
		return nil, cli.Usagef(cmd, "--allow is empty; give a name, or omit the flag")
	case plain && len(l.allow) > 0:
		return nil, cli.Usagef(cmd, "--allow needs certificates; give %s", all)
	case plain && !l.insecure && host != "localhost" && !net.ParseIP(host).IsLoopback():
		return nil, cli.Usagef(cmd, "--listen %s is reachable from other machines, and there is no TLS; give %s, listen on loopback, or say --insecure", l.address, all)
	case plain:
		return nil, nil
	case l.files.CA == "" || l.files.Cert == "" || l.files.Key == "":
		return nil, cli.Usagef(cmd, "TLS needs all of %s", all)
	case len(l.allow) == 0:
		return nil, cli.Usagef(cmd, "the permissions of the realm do not apply to a table; list the certificates that may read it in --allow, or pass --allow '*'")
	}
	if l.keeper, err = certs.Keep(l.files, logger); err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	config := l.keeper.Server(true)
	verify := config.VerifyConnection
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if name := certs.Name(s); !slices.Contains(l.allow, "*") && !slices.Contains(l.allow, name) {
			return fmt.Errorf("--allow does not list %q", name)
		}
		return verify(s)
	}
	return config, nil
}

func (l *listening) listen() (net.Listener, error) {
	listener, err := net.Listen("tcp", l.address)
	if err != nil {
		return nil, fmt.Errorf("%w; choose another address with --listen", err)
	}
	return listener, nil
}
