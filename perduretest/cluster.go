package perduretest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/testwait"
	"github.com/perdure/perdure/server/testrig"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

const (
	// patience bounds every wait. It leaves time for a machine that is busy with other
	// work.
	patience = time.Minute
	// closePatience is how long a client may wait for confirmations when its test ends.
	closePatience = 5 * time.Second
)

// poll asks servers about changes that they do not announce.
var poll = testwait.Poll{Limit: patience, Every: 2 * time.Millisecond}

// TB is what is needed of a [testing.TB]. An [Example] is one, too.
type TB interface {
	Helper()
	Cleanup(end func())
	TempDir() string
	Failed() bool
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Option changes what Start and StartCluster start.
type Option func(*options)

type options struct {
	realm  string
	onDisk bool
	http   bool
	amqp   bool
	memory bool
}

// Realm replaces the default definition by another, as in the file for
// "perdure realm apply". Its servers are s1, s2 and so on. Without any text, the servers
// get no definition.
func Realm(definition string) Option { return func(o *options) { o.realm = definition } }

// OnDisk keeps the servers' files in the test's temporary directory, and not in memory:
// for tests that publish gigabytes.
func OnDisk() Option { return func(o *options) { o.onDisk = true } }

// HTTP makes the servers serve the data API of docs/develop/http.md. [Cluster.URLs] says where.
func HTTP() Option { return func(o *options) { o.http = true } }

// AMQP makes the servers serve AMQP 0-9-1, and gives the default definition the virtual host /. [Cluster.AMQPAddresses] says where.
func AMQP() Option { return func(o *options) { o.amqp = true } }

// MemoryNetwork connects servers and clients in memory, and not by sockets. They can then run in the
// virtual time of a [testing/synctest] bubble. Only [Cluster.Connect] and [Cluster.Dial] reach such servers.
func MemoryNetwork() Option { return func(o *options) { o.memory = true } }

// Cluster is a set of servers: s1, s2 and so on. Its methods may be called by several
// goroutines. A method that fails ends the test that started the cluster.
type Cluster struct {
	t       TB
	network *network
	members []*member
	admin   *client.Client

	subscriptions map[string]*client.Subscription // of Delivery, by endpoint
}

// Start starts one server.
func Start(t TB, opts ...Option) *Cluster {
	t.Helper()
	return StartCluster(t, 1, opts...)
}

// StartCluster starts 1, 3, 5 or 7 servers, and returns when the endpoints of the
// definition can be used.
func StartCluster(t TB, servers int, opts ...Option) *Cluster {
	t.Helper()
	if servers < 1 || servers > 7 || servers%2 == 0 {
		t.Fatalf("perduretest: %d servers: start 1, 3, 5 or 7, so that a majority is always more than half", servers)
	}
	o := options{realm: defaultRealm(servers)}
	for _, opt := range opts {
		opt(&o)
	}
	if o.amqp && o.realm == defaultRealm(servers) {
		o.realm += "amqp: {vhosts: [{name: /, cluster: main}]}\n"
	}
	if inBubble() && !o.memory {
		t.Fatalf("perduretest: sockets would stop the clock of this synctest bubble; start the servers with the option MemoryNetwork")
	}
	dir := directory(t, o.onDisk) // before Cleanup: it is to be removed after the servers ended
	c := &Cluster{t: t, network: newNetwork(o.memory), subscriptions: map[string]*client.Subscription{}}
	t.Cleanup(c.end)
	var all []*testrig.Node
	for i := range servers {
		name := testrig.Name(i)
		m, err := newMember(name, filepath.Join(dir, name), c.network, o)
		if err != nil {
			t.Fatalf("perduretest: %v", err)
		}
		c.members = append(c.members, m)
		all = append(all, m.rig)
	}
	testrig.Found(all, servers)
	// Start the first server last: it founds the realm as soon as it finds the others.
	for _, m := range slices.Backward(c.members) {
		if err := m.start(); err != nil {
			t.Fatalf("perduretest: start %s: %v", m.name, err)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	c.awaitAddresses(ctx)
	var err error
	if c.admin, err = client.Connect(ctx, c.Addresses(), client.WithName("perduretest"), client.WithDialer(c.Dial), silent()); err != nil {
		t.Fatalf("perduretest: %v", err)
	}
	if o.realm != "" {
		c.Apply(o.realm)
	}
	return c
}

// inBubble reports whether the caller runs in a synctest bubble. Only there, the time has no monotonic reading.
func inBubble() bool {
	now := time.Now()
	return now == now.Round(0) //nolint:staticcheck // Equal would ignore that reading
}

// directory returns where servers keep their files, until t ends.
func directory(t TB, onDisk bool) string {
	t.Helper()
	if !onDisk {
		if dir, remove := memoryDir(); dir != "" {
			t.Cleanup(func() {
				if err := remove(); err != nil {
					t.Errorf("perduretest: remove the servers' files: %v", err)
				}
			})
			return dir
		}
	}
	return t.TempDir()
}

// defaultRealm has an endpoint with a durable, and lets programs create others. It has the stores and templates of perdure dev.
func defaultRealm(servers int) string {
	var b strings.Builder
	b.WriteString("realm: test\nclusters:\n  - name: main\n    durability: async\n    profile: fast\n    services:\n")
	for i := range servers {
		fmt.Fprintf(&b, "      - {name: main-%d, server: s%[1]d}\n", i+1)
	}
	b.WriteString(`    stores:
      - name: default
        maps: independent
        durables:
          - {name: default, type: standard}
        templates:
          - {name: standard, type: standard, own_rules: all, dead_letter: dead-letters}
          - {name: shared, type: shared, own_rules: all, dead_letter: dead-letters}
      - name: dead-letters
endpoints:
  - {name: default, store: default, default_durable: default, templates: [standard, shared, ftl.map.template]}
`)
	return b.String()
}

// end stops the servers at the end of the test.
func (c *Cluster) end() {
	c.t.Helper()
	if c.admin != nil {
		_ = c.admin.Close(context.Background()) // it has nothing that could be lost
	}
	var wait sync.WaitGroup
	errs := make([]error, len(c.members))
	for i, m := range c.members {
		wait.Go(func() { errs[i] = m.end() })
	}
	wait.Wait()
	if inBubble() {
		time.Sleep(time.Second) // the clock stops when the test ends, and idle clients must still see their connections close
	}
	if err := errors.Join(errs...); err != nil {
		c.t.Errorf("perduretest: end the servers: %v", err)
	}
	if c.t.Failed() {
		for _, m := range c.members {
			c.t.Logf("the log of server %s ends with:\n%s", m.name, m.log)
		}
	}
}

// Addresses is where clients connect, as [client.Connect] takes it. It stays the same
// while servers are killed and restarted.
func (c *Cluster) Addresses() string {
	list := make([]string, len(c.members))
	for i, m := range c.members {
		list[i] = m.rig.Config.ListenClient
	}
	return strings.Join(list, ",")
}

// URLs returns where s1, s2 and so on serve the data API, such as http://127.0.0.1:41234. It needs the option HTTP.
// The URLs stay the same while servers are killed and restarted.
func (c *Cluster) URLs() []string {
	c.t.Helper()
	list := make([]string, len(c.members))
	for i, m := range c.members {
		if m.rig.Config.ListenHTTP == "" {
			c.t.Fatalf("perduretest: the servers have no data API; start them with the option HTTP")
		}
		list[i] = "http://" + m.rig.Config.ListenHTTP
	}
	return list
}

// AMQPAddresses returns where s1, s2 and so on serve AMQP, such as 127.0.0.1:41234. It needs the option AMQP.
// The addresses stay the same while servers are killed and restarted.
func (c *Cluster) AMQPAddresses() []string {
	c.t.Helper()
	list := make([]string, len(c.members))
	for i, m := range c.members {
		if list[i] = m.rig.Config.ListenAMQP; list[i] == "" {
			c.t.Fatalf("perduretest: the servers do not serve AMQP; start them with the option AMQP")
		}
	}
	return list
}

// Dial opens a connection to an address of a server. With [MemoryNetwork], give it to the clients that you
// build yourself: to [client.WithDialer], to the transport of an HTTP client, or to an AMQP client.
func (c *Cluster) Dial(ctx context.Context, address string) (net.Conn, error) {
	return c.network.dial(ctx, address)
}

func silent() client.Option { return client.WithLogger(slog.New(slog.DiscardHandler)) }

// Connect returns a client, which the end of t closes. It logs nothing, unless opts has [client.WithLogger].
func (c *Cluster) Connect(t TB, opts ...client.Option) *client.Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cl, err := client.Connect(ctx, c.Addresses(), append([]client.Option{client.WithDialer(c.Dial), silent()}, opts...)...)
	if err != nil {
		t.Fatalf("perduretest: %v", err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), closePatience)
		defer cancel()
		if err := cl.Close(ctx); err != nil {
			t.Logf("perduretest: close a client: %v", err) // the test may have killed all servers
		}
	})
	return cl
}

// Apply applies a realm definition, and returns when all clusters have applied it.
// Stores that the definition omits are deleted with their messages.
func (c *Cluster) Apply(definition string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	plan, err := c.admin.Admin().ApplyRealm(ctx, []byte(definition), "realm", client.AllowDelete())
	if err == nil {
		for _, w := range plan.Warnings {
			c.t.Logf("perduretest: the definition is applied, but %s: %s", w.Path, w.Message)
		}
		return
	}
	var problems strings.Builder
	if e := (*client.Error)(nil); errors.As(err, &e) {
		for _, p := range e.Problems {
			fmt.Fprintf(&problems, "\nline %d, column %d: %s: %s", p.Line, p.Column, p.Path, p.Message)
		}
	}
	c.t.Fatalf("perduretest: apply the definition: %v%s", err, &problems)
}

// Kill ends a server as kill -9 ends its process, and returns when it is gone.
func (c *Cluster) Kill(server string) {
	c.t.Helper()
	if err := c.member(server).kill(); err != nil {
		c.t.Fatalf("perduretest: kill %s: %v", server, err)
	}
}

// Restart starts a server that was killed, with its files and its address. It returns
// when the server takes connections; clients wait until it is ready.
func (c *Cluster) Restart(server string) {
	c.t.Helper()
	if err := c.member(server).start(); err != nil {
		c.t.Fatalf("perduretest: restart %s: %v", server, err)
	}
}

// Partition cuts the connections between the given servers and all others. The given
// servers stay connected with each other, and so do the others. Clients still reach
// every server. Another call adds another partition.
func (c *Cluster) Partition(servers ...string) {
	c.t.Helper()
	for _, s := range servers {
		c.member(s) // it must exist
	}
	c.network.partition(servers)
}

// Heal connects all servers again.
func (c *Cluster) Heal() { c.network.heal() }

// member returns a server that must exist.
func (c *Cluster) member(name string) *member {
	c.t.Helper()
	if m := c.find(name); m != nil {
		return m
	}
	c.t.Fatalf("perduretest: there is no server %q; they are called s1 to s%d", name, len(c.members))
	return nil
}

func (c *Cluster) find(name string) *member {
	for _, m := range c.members {
		if m.name == name {
			return m
		}
	}
	return nil
}

// awaitAddresses waits until each server knows where the others accept clients. Before that, a test
// that kills a server could leave its client without a way to the others.
func (c *Cluster) awaitAddresses(ctx context.Context) {
	c.t.Helper()
	for _, m := range c.members {
		err := poll.For(ctx, func(ctx context.Context) error {
			status, err := m.running().Status(ctx, &perdurepb.StatusRequest{})
			known := status.GetServers()
			if len(known) == len(c.members) && !slices.ContainsFunc(known, func(s *perdurepb.ServerStatus) bool { return s.GetClient() == "" }) {
				return nil
			}
			return errors.Join(fmt.Errorf("it knows %v", known), err)
		})
		if err != nil {
			c.t.Fatalf("perduretest: server %s does not know all servers after %v: %v", m.name, patience, err)
		}
	}
}

// Leader returns the server that leads the definition's first cluster. It waits until
// there is one that reaches a majority.
func (c *Cluster) Leader() string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	leader := ""
	poll.Until(c.t, "perduretest: a server leads", func() bool {
		possible := false
		for _, m := range c.members {
			leads, can := c.leads(ctx, m)
			if leads {
				leader = m.name
				return true
			}
			possible = possible || can
		}
		if !possible {
			c.t.Fatalf("perduretest: nobody can lead: no server that runs reaches a majority; call Restart or Heal first")
		}
		return false
	})
	return leader
}

// leads reports whether a server leads the first cluster, and whether it could lead: it
// runs, and reaches a majority. A server that does not report its connections yet
// counts as able to lead.
func (c *Cluster) leads(ctx context.Context, m *member) (leads, can bool) {
	s := m.running()
	if s == nil {
		return false, false
	}
	status, err := s.Status(ctx, &perdurepb.StatusRequest{})
	if err != nil || len(status.GetClusters()) == 0 {
		return false, true // it has just started
	}
	first, reached, voters, role := status.GetClusters()[0], 0, 0, ""
	for _, service := range first.GetServices() {
		if service.GetReader() {
			continue // it has no vote
		}
		voters++
		if service.GetServer() == m.name {
			role = service.GetState()
		}
		if other := c.find(service.GetServer()); other != nil && other.running() != nil && c.network.connected(m.name, other.name) {
			reached++
		}
	}
	can = 2*reached > voters
	return can && role == "leader", can
}
