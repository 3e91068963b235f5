package harness

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os/exec"

	"github.com/perdure/perdure/client"
)

// Region is a network of its own. The servers of different regions reach each other's
// listeners for servers, and clients reach only the servers of their own region. A nil
// Region is the network of this process.
type Region struct {
	Name            string
	inside, outside string      // addresses, for clients and for other servers; a site has only loopback
	calls           chan func() // run in the region
	ended           chan struct{}
	http            *http.Client
}

// do runs f in the region. Processes and sockets that f creates belong to it.
func (r *Region) do(f func() error) error {
	if r == nil {
		return f()
	}
	done := make(chan error, 1)
	select {
	case r.calls <- func() { done <- f() }:
		return <-done
	case <-r.ended:
		return errors.New("the test has ended")
	}
}

// Dial connects from the region. The address has no name that must be looked up.
func (r *Region) Dial(ctx context.Context, network, address string) (c net.Conn, err error) {
	err = r.do(func() (err error) {
		c, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return c, err
}

// listen listens in the region.
func (r *Region) listen(address string) (l net.Listener, err error) {
	err = r.do(func() (err error) {
		l, err = net.Listen("tcp", address)
		return err
	})
	return l, err
}

// Run runs a program in the region, such as ip or tc, and returns what it prints.
func (r *Region) Run(program string, args ...string) (output []byte, err error) {
	err = r.do(func() (err error) {
		output, err = exec.Command(program, args...).CombinedOutput()
		return err
	})
	return output, err
}

func (r *Region) web() *http.Client {
	if r == nil {
		return http.DefaultClient
	}
	return r.http
}

// Here is the option of a client that is in the region.
func (r *Region) Here() client.Option {
	return client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) { return r.Dial(ctx, "tcp", address) })
}

// everywhere returns the options of a client that reaches all servers, whatever their
// regions, unless more has another dialer.
func (f *Fleet) everywhere(more ...client.Option) []client.Option {
	if f.regions == nil {
		return more
	}
	dial := client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		var from *Region
		for _, n := range f.Nodes {
			if n.Client == address {
				from = n.Region
			}
		}
		return from.Dial(ctx, "tcp", address)
	})
	return append([]client.Option{dial}, more...)
}
