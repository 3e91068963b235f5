package bench

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/perdure/perdure/bench/internal/delay"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/fleet"
)

const (
	startTimeout = time.Minute     // until all servers are ready
	applyTimeout = 5 * time.Minute // until the realm definition is applied; a thousand clusters take a while

	// Patience is how long clients retry before a run fails. Messages do not wait that
	// long for each other, even when hundreds of clusters are at their limit.
	Patience = 30 * time.Second

	// readyPoll is how often the servers are checked for an expected change.
	readyPoll = 20 * time.Millisecond
)

// ServerOptions tells StartServers how to start servers. The zero value uses the
// defaults.
type ServerOptions struct {
	Dir     string   // for the files; the system's directory of temporary files unless set
	Realm   []byte   // the definition; Realm{Durability, Servers}.Document() unless set
	TLS     bool     // all connections use it
	HTTP    bool     // the servers also serve the data API
	AMQP    bool     // the servers also serve AMQP; Realm must then have a virtual host
	Environ []string // of the servers, but for PERDURE_ variables; that of this process unless set

	// RoundTrip is added between the servers, as between zones. Clients have no delay.
	RoundTrip time.Duration
}

// Servers are core servers on this machine, each a process: s1, s2 and so on.
// Their methods may be called from several goroutines.
type Servers struct {
	fleet *fleet.Fleet
	dir   workDir
	tls   *tls.Config    // of clients; nil: none
	apart *delay.Proxies // nil without a round trip

	durability string // as StartServers was told

	mu   sync.Mutex
	past Usage // of the processes that were killed
	died error // the error of the first server that ended unexpectedly
}

// StartServers starts servers from a binary of perdure, on free loopback ports and
// with empty directories. It applies a realm definition and returns when every
// server is ready. Stop ends the servers. On Linux, StartServers also removes the
// files of earlier processes in o.Dir that were killed before they could call Stop.
func StartServers(ctx context.Context, binary string, servers int, durability string, o ServerOptions) (*Servers, error) {
	if servers < 1 || servers > 7 {
		return nil, fmt.Errorf("bench: %d servers: it must be 1 to 7", servers)
	}
	if o.Realm == nil {
		o.Realm = Realm{Durability: durability, Servers: servers}.Document()
	}
	if o.Environ == nil {
		o.Environ = os.Environ()
	}
	ports, err := fleet.FreePorts(servers)
	if err != nil {
		return nil, fmt.Errorf("bench: %w", err)
	}
	dir, err := makeWorkDir(o.Dir)
	if err != nil {
		return nil, err
	}
	s := newServers(binary, o.Environ, dir, ports)
	if o.TLS {
		if s.tls, err = secure(dir.path, s.fleet.Nodes); err != nil {
			return nil, errors.Join(err, s.Stop())
		}
	}
	if s.durability = durability; o.HTTP {
		if err := s.fleet.ServeHTTP(nil); err != nil {
			return nil, errors.Join(err, s.Stop())
		}
	}
	if o.AMQP {
		if err := s.fleet.ServeAMQP(nil); err != nil {
			return nil, errors.Join(err, s.Stop())
		}
	}
	if o.RoundTrip > 0 {
		if err := s.separate(o.RoundTrip); err != nil {
			return nil, errors.Join(err, s.Stop())
		}
	}
	if err := s.start(ctx, o.Realm); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

// newServers creates the servers in a directory, and starts none.
func newServers(binary string, environ []string, dir workDir, ports []int) *Servers {
	s := &Servers{fleet: fleet.New(binary, environ, dir.path, ports), dir: dir}
	for _, n := range s.fleet.Nodes {
		n.Died = func(n *fleet.Node, how string) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.died == nil {
				s.died = fmt.Errorf("server %s %s, and the bench did not end it, so no figure is right; "+
					"its log ends with: %s", n.Name, how, fleet.LastLine(n.Log))
			}
		}
	}
	return s
}

// dataAddresses returns where the servers offer the data API, or nil.
func (s *Servers) dataAddresses() (list []string) {
	for _, n := range s.fleet.Nodes {
		if n.HTTP != "" {
			list = append(list, n.HTTP)
		}
	}
	return list
}

// AMQPAddress returns where a server serves AMQP, or "" if it does not.
func (s *Servers) AMQPAddress(name string) string {
	if n := s.fleet.Node(name); n != nil {
		return n.AMQP
	}
	return ""
}

// separate lets the servers reach each other only through proxies that add a round trip.
func (s *Servers) separate(roundTrip time.Duration) error {
	s.apart = delay.New(roundTrip)
	for _, n := range s.fleet.Nodes {
		proxy, err := s.apart.Before(n.Peer)
		if err != nil {
			return fmt.Errorf("bench: %w", err)
		}
		n.More = append(n.More, "--listen-peer", n.Peer, "--advertise-peer", proxy) // the last flag counts
		n.Peer = proxy
	}
	return nil
}

// start starts all servers and applies their realm definition.
func (s *Servers) start(ctx context.Context, realm []byte) error {
	ctx, cancel := context.WithTimeoutCause(ctx, applyTimeout, fmt.Errorf("waited %v", applyTimeout))
	defer cancel()
	if err := s.fleet.StartAll(ctx); err != nil {
		return fmt.Errorf("bench: %w", err)
	}
	c, err := s.Connect(ctx, "bench")
	if err != nil {
		return err
	}
	_, err = c.Admin().ApplyRealm(ctx, realm, "the realm of the bench")
	err = errors.Join(err, c.Close(ctx))
	if err != nil {
		return fmt.Errorf("bench: give the servers their realm: %w", err)
	}
	return s.Ready(ctx)
}

// Addresses returns where clients connect.
func (s *Servers) Addresses() string { return s.fleet.Connect() }

// Connect returns a client of the servers, which the caller closes. The client
// retries temporary failures for 30 seconds.
func (s *Servers) Connect(ctx context.Context, name string) (*client.Client, error) {
	return client.Connect(ctx, s.Addresses(), s.Secure(), client.WithName(name),
		client.WithConnectTimeout(Patience), client.WithRetry(Patience), client.WithLogger(slog.New(slog.DiscardHandler)))
}

// Secure returns the option with which clients use TLS, if the servers do.
func (s *Servers) Secure() client.Option { return client.WithTLS(s.tls) }

// Usage returns the resources that all servers have used since they were first started.
// It fails if a server has ended by itself, and not by Kill.
func (s *Servers) Usage() (Usage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.died != nil {
		return Usage{}, s.died
	}
	sum := s.past
	for _, n := range s.fleet.Nodes {
		if _, pid := n.State(); pid != 0 {
			u, err := ProcessUsage(pid)
			if err != nil {
				return Usage{}, err
			}
			sum.add(u)
		}
	}
	return sum, nil
}

// Names returns the names of the servers.
func (s *Servers) Names() []string {
	var names []string
	for _, n := range s.fleet.Nodes {
		names = append(names, n.Name)
	}
	return names
}

// Kill ends a server with SIGKILL and returns when its process is gone.
func (s *Servers) Kill(name string) error { return s.endWith(name, (*fleet.Node).Kill) }

// endWith ends a server, and keeps what it has used.
func (s *Servers) endWith(name string, end func(*fleet.Node) error) error {
	return s.do(name, func(n *fleet.Node) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		_, pid := n.State()
		last, unknown := ProcessUsage(pid)
		err := end(n)
		if err == nil && unknown == nil {
			last.Servers, last.RSS = 0, 0 // it does not run any more
			s.past.add(last)
		}
		return err
	})
}

// Pause suspends the process of a server with SIGSTOP.
func (s *Servers) Pause(name string) error { return s.do(name, (*fleet.Node).Pause) }

// Resume continues a server after Pause.
func (s *Servers) Resume(name string) error { return s.do(name, (*fleet.Node).Resume) }

// Start starts a server that does not run. Ready waits for it.
func (s *Servers) Start(name string) error { return s.do(name, s.fleet.Start) }

func (s *Servers) do(name string, what func(*fleet.Node) error) error {
	n := s.fleet.Node(name)
	if n == nil {
		return fmt.Errorf("bench: there is no server %q", name)
	}
	if err := what(n); err != nil {
		return fmt.Errorf("bench: %w", err)
	}
	return nil
}

// Ready waits until every server is ready. It fails as soon as one of them can no
// longer become ready.
func (s *Servers) Ready(ctx context.Context) error {
	if err := s.fleet.Ready(ctx); err != nil {
		return fmt.Errorf("bench: %w", err)
	}
	return nil
}

// Stop ends all servers at once and removes their files. Further calls do
// nothing.
func (s *Servers) Stop() error {
	s.fleet.Kill()
	if s.apart != nil {
		s.apart.Close()
	}
	return s.dir.remove()
}

// stopTimeout is how long a server may take to stop before it is killed.
const stopTimeout = 30 * time.Second

// loseDisk kills a server with SIGKILL, removes its data, and starts it again.
func (s *Servers) loseDisk(name string) error {
	if err := s.Kill(name); err != nil {
		return err
	}
	return s.startEmpty(name)
}

// renew stops a server gracefully, removes its data, and starts it again.
func (s *Servers) renew(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if err := s.endWith(name, func(n *fleet.Node) error { n.Stop(ctx); return nil }); err != nil {
		return err
	}
	return s.startEmpty(name)
}

func (s *Servers) startEmpty(name string) error {
	return s.do(name, func(n *fleet.Node) error { return errors.Join(os.RemoveAll(n.Data), s.fleet.Start(n)) })
}

// memory returns the anonymous memory of each running server, by name.
func (s *Servers) memory() (map[string]int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[string]int64{}
	for _, n := range s.fleet.Nodes {
		if _, pid := n.State(); pid != 0 {
			u, err := ProcessUsage(pid)
			if err != nil {
				return nil, err
			}
			found[n.Name] = u.RSS
		}
	}
	return found, nil
}

// snapshots returns how many snapshots the servers began to send, according to their logs.
func (s *Servers) snapshots() (float64, error) {
	sum := 0
	for _, n := range s.fleet.Nodes {
		text, err := os.ReadFile(n.Log)
		if err != nil {
			return 0, err
		}
		sum += bytes.Count(text, []byte(`msg="sending snapshot"`))
	}
	return float64(sum), nil
}
