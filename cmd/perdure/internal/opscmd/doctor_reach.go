package opscmd

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/realm"
)

// dialTimeout is how long doctor waits for an address to accept a connection.
const dialTimeout = 3 * time.Second

// examineRealm checks the way to the servers, and then the servers. It reports whether one answered.
func (r *report) examineRealm(ctx context.Context, conn *cli.Connection) (answered bool) {
	r.clientCertificate(conn.TLSFiles(), time.Now())
	addresses := strings.Fields(strings.ReplaceAll(conn.Addresses, ",", " "))
	errs := dialAll(ctx, addresses, min(conn.Timeout, dialTimeout))
	if len(addresses) > 0 && !slices.Contains(errs, nil) {
		for i, address := range addresses {
			r.unreachable(broken, address, errs[i])
		}
		r.add("reach", broken, "", "start the servers, or name them with --connect; perdure doctor --config FILE checks a server that does not start", "no server answers%s", conn.Origin())
		return false
	}
	var e examination
	err := conn.CallLong(ctx, "doctor", func(ctx context.Context, c *client.Client) (err error) {
		e, err = examine(ctx, c, conn.Timeout)
		e.given = addresses
		return err
	})
	if err != nil {
		r.refused(err)
		return false
	}
	for i, address := range addresses {
		registered := slices.ContainsFunc(e.servers, func(d admin.Diagnosis) bool { return d.Address == address })
		if errs[i] != nil && !registered && conn.Flag.Changed {
			r.unreachable(warning, address, errs[i])
		}
	}
	r.judge(&e, cli.ReadVersion().Version, time.Now())
	return true
}

// examination is what the servers say.
type examination struct {
	servers []admin.Diagnosis
	status  *client.Status
	realm   *realm.Realm    // nil if there is no definition, or it is not known
	given   []string        // the addresses with which the command has connected
	ordered map[string]bool // see orderedDurables
}

func examine(ctx context.Context, c *client.Client, timeout time.Duration) (e examination, err error) {
	if e.servers, err = admin.New(c).Diagnose(ctx); err != nil {
		return e, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if e.status, err = c.Admin().Status(ctx); err != nil || e.status.Revision == 0 {
		return e, err
	}
	// Without a majority of the core servers, there may be no answer. Other checks report that.
	ctx, cancel = context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	e.realm, _ = cli.Definition(ctx, c, 0, "")
	if e.realm != nil {
		e.ordered = orderedDurables(ctx, e.realm, e.status, c.Admin().Durable)
	}
	return e, nil
}

// dialAll returns for each address why it accepts no connection, or nil.
func dialAll(ctx context.Context, addresses []string, patience time.Duration) []error {
	errs := make([]error, len(addresses))
	var dialing sync.WaitGroup
	for i, address := range addresses {
		dialing.Go(func() {
			var conn net.Conn
			if conn, errs[i] = (&net.Dialer{Timeout: patience}).DialContext(ctx, "tcp", address); errs[i] == nil {
				_ = conn.Close() // nothing was sent
			}
		})
	}
	dialing.Wait()
	return errs
}

// unreachable reports an address that accepts no connection.
func (r *report) unreachable(result, address string, err error) {
	var dns *net.DNSError
	var late net.Error
	switch {
	case errors.As(err, &dns):
		r.add("reach", result, "", "check the spelling, and the name service of this machine", "%s: the name is not resolved: %s", address, dns.Err)
	case errors.As(err, &late) && late.Timeout():
		r.add("reach", result, "", "check that the machine runs, and that no firewall drops the packets", "%s does not react", address)
	default:
		for inner := err; inner != nil; inner = errors.Unwrap(inner) {
			err = inner // the innermost error has the cause without the address
		}
		r.add("reach", result, "", "check that the server runs, and that this is its --listen-client; by default it listens on 127.0.0.1 only", "%s: %v", address, err)
	}
}

// refused reports servers that accept connections, but do not answer the first calls.
func (r *report) refused(err error) {
	e := cli.Describe(err)
	check, advice := "reach", "perdure explain "+e.Reason
	switch e.Reason {
	case "TLS":
		check, advice = "certificates", "give --tls-ca with the CA of the servers, or --tls-dir, "+
			"and connect to a name that their certificates have; perdure tls show describes certificates"
	case "UNAUTHENTICATED", "PERMISSION_DENIED", "THROTTLED":
		check, advice = "security", "run doctor as a user with the permissions read-realm and administer"
	case "UNAVAILABLE":
		advice = "name the port of --listen-client, not that for peers or operators; if it is right, read the server's log"
	case "REALM_FORMING":
		advice = "run doctor on the machine of a server: until it knows its realm, a server gives its diagnosis to no other machine"
	case cli.ReasonFailed:
		advice = "correct that, and run doctor again"
	}
	r.add(check, broken, "", advice, "%s", e.Message)
}

// clientCertificate checks the certificate that the flags give to this command.
func (r *report) clientCertificate(files certs.Files, now time.Time) {
	if files.Cert == "" || files.Key == "" {
		return
	}
	// If the files are not usable, connecting fails and says why.
	if k, err := certs.Keep(files, slog.New(slog.DiscardHandler)); err == nil {
		name, end := k.Ends()
		r.certificate("", name, end, now)
	}
}
