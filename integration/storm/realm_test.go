//go:build integration

package storm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/perdure/perdure/server/testrig"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server"
)

// Each cluster begins with one store. Each store has an endpoint of its name.
var (
	clusters = []string{"main", "second"}
	stores   = []string{"flights", "orders"}
)

// sites has the servers of a realm with a standby site. Other realms have s1 to s5. The first three found the realm.
var sites = map[string][]string{"east": {"s1", "s2", "s3"}, "west": {"s4", "s5", "s6"}}

// layout is what the seed decides of the realm.
type layout struct {
	durability string
	standby    string // sync or async; empty without sites
}

// drawLayout returns a layout in which a fault can happen.
func drawLayout(rng *rand.Rand, f fault) layout {
	for {
		if l := (layout{pick(rng, []string{"sync", "async"}), pick(rng, []string{"", "", "", "", "sync", "async"})}); f.fits(l) {
			return l
		}
	}
}

func (l layout) servers() []string {
	if l.standby != "" {
		return slices.Concat(sites["east"], sites["west"])
	}
	return []string{"s1", "s2", "s3", "s4", "s5"}
}

// definition returns the first definition. No subscriber uses the durable archive, so the stores keep all messages.
func (l layout) definition() []byte {
	text := "realm: storm\n"
	if l.standby != "" {
		text += fmt.Sprintf("sites: [{name: east, servers: [%s]}, {name: west, servers: [%s]}]\n",
			strings.Join(sites["east"], ", "), strings.Join(sites["west"], ", "))
	}
	text += "clusters:\n"
	for i, name := range clusters {
		text += fmt.Sprintf("  - name: %s\n    durability: %s\n", name, l.durability)
		servers := l.servers()[2*i:][:3]
		if l.standby != "" {
			text, servers = text+"    sites: [east, west]\n    standby: "+l.standby+"\n", l.servers()
		}
		text += "    services:\n"
		for _, server := range servers {
			text += fmt.Sprintf("      - {name: on-%s, server: %[1]s}\n", server)
		}
		text += fmt.Sprintf("    stores: [{name: %s, endpoint: true, durables: [{name: archive, type: standard}, {name: work, type: standard}]}%s]\n", stores[i], []string{", " + timerStore, ""}[i])
	}
	return []byte(text)
}

// node is a server across its restarts. While faults happen, the holder of its token owns it.
type node struct {
	token
	rig     *testrig.Node
	running atomic.Pointer[server.Server] // nil while it is down; any goroutine may read it
}

func (n *node) ready() bool {
	running := n.running.Load()
	return running != nil && running.Ready()
}

// open starts the servers and applies the definition. It reports whether the realm has become healthy.
func (s *storm) open(dir string) bool {
	for i := range s.tokens {
		s.tokens[i] = newToken()
	}
	s.prepare(s.servers(), 3, dir)
	for _, n := range s.nodes {
		s.start(n)
	}
	if s.operator = s.connect("operator"); s.operator == nil {
		return false
	}
	s.admin = admin.New(s.operator)
	return s.await("the definition is applied", func(ctx context.Context) error {
		return failure(s.admin.ApplyRealm(ctx, s.definition(), "storm.yaml"))
	}) && s.heals() != nil
}

// prepare prepares the servers. The first ones found the realm.
func (s *storm) prepare(names []string, founders int, dir string) {
	var all []*testrig.Node
	for _, name := range names {
		n := &node{token: newToken(), rig: testrig.New(name, dir, s.net.Host(name), s.net.FreeAddress)}
		s.nodes, all = append(s.nodes, n), append(all, n.rig)
	}
	testrig.Found(all, founders)
}

func (s *storm) close() {
	s.cancel()
	s.net.Heal()
	if s.operator != nil {
		_ = s.operator.Close(s.ctx) // it has nothing to flush
	}
	var wg sync.WaitGroup
	for _, n := range s.nodes {
		wg.Go(func() { s.stop(s.ctx, n) })
	}
	wg.Wait()
}

func (s *storm) node(name string) *node { return s.nodes[slices.Index(s.servers(), name)] }

func (s *storm) start(n *node) {
	if err := n.rig.Start(server.OpenOn, server.Network{Now: s.wallClock}, s.logger(n.rig.Config.Name)); err != nil {
		s.failf("server %s does not start: %v", n.rig.Config.Name, err)
		return
	}
	n.running.Store(n.rig.Server)
}

// stop closes a server. If ctx has ended, the server hands no leadership over.
func (s *storm) stop(ctx context.Context, n *node) {
	running := n.running.Swap(nil)
	if running == nil {
		return
	}
	if err := running.Close(ctx); err != nil {
		s.failf("server %s stops with an error: %v", n.rig.Config.Name, err)
	}
}

// connect returns a client on a host of its own, with the addresses of all servers. It returns nil if the storm has failed.
func (s *storm) connect(host string, opts ...client.Option) (c *client.Client) {
	var addresses []string
	for _, n := range s.nodes {
		addresses = append(addresses, n.rig.Config.ListenClient)
	}
	opts = append(opts, client.WithDialer(s.net.Host(host).Dial), client.WithLogger(s.logger(host)))
	s.await(host+" has connected", func(ctx context.Context) (err error) {
		c, err = client.Connect(ctx, strings.Join(addresses, ","), opts...)
		return err
	})
	return c
}

// at calls one server, for a request that the client would not send there by itself.
func (s *storm) at(ctx context.Context, server string, call func(*admin.Client) error) error {
	c, err := client.Connect(ctx, s.node(server).rig.Config.ListenClient, client.WithDialer(s.net.Host("operator").Dial))
	if err != nil {
		return err
	}
	return errors.Join(call(admin.New(c)), c.Close(ctx))
}

// logger writes into the common log of the storm.
func (s *storm) logger(host string) *slog.Logger {
	return slog.New(slog.NewTextHandler(logWriter{s, host}, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
}

type logWriter struct {
	s    *storm
	host string
}

func (w logWriter) Write(line []byte) (int, error) {
	w.s.note(&w.s.mu.logs, w.host+" "+strings.TrimSpace(string(line)))
	return len(line), nil
}

// linkFault is the state of some links. The newest one for a link counts.
type linkFault struct {
	which testnet.Links
	state testnet.Link
}

// breakLinks gives links a state until mend is called. Other faults of these links then hold again.
func (s *storm) breakLinks(which testnet.Links, state testnet.Link) (mend func()) {
	f := &linkFault{which, state}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.breaks = append(s.mu.breaks, f)
	s.net.Set(which, state)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.breaks = slices.DeleteFunc(s.mu.breaks, func(other *linkFault) bool { return other == f })
		left := slices.Clone(s.mu.breaks)
		for i := -1; i < len(left); i++ { // sets each link once, so that none is sound in between
			state := testnet.Link{}
			if i >= 0 {
				state = left[i].state
			}
			s.net.Set(func(from, to string) bool {
				newest := len(left) - 1
				for newest >= 0 && !left[newest].which(from, to) {
					newest--
				}
				return newest == i && which(from, to)
			}, state)
		}
	}
}

// apart selects the links between some servers and the other servers. Clients still reach all.
func (s *storm) apart(some []string) testnet.Links {
	all := s.servers()
	return func(from, to string) bool {
		return slices.Contains(all, from) && slices.Contains(all, to) && slices.Contains(some, from) != slices.Contains(some, to)
	}
}

// heals waits until the realm is healthy, and returns its status. Each replica then has all that was
// confirmed before the call. It returns nil if the storm has failed.
func (s *storm) heals() (status *client.Status) {
	committed := map[uint64]uint64{} // by cluster, at the first sound look
	if !s.await("the realm is healthy", func(ctx context.Context) (err error) {
		if status, err = s.sound(ctx); err != nil {
			clear(committed)
			return err
		}
		for _, c := range status.Clusters {
			if committed[c.ID] == 0 {
				for _, svc := range c.Services {
					committed[c.ID] = max(committed[c.ID], svc.Commit)
				}
			}
			if slices.ContainsFunc(c.Services, func(svc client.ServiceStatus) bool { return svc.Applied < committed[c.ID] }) {
				err = fmt.Errorf("a service of cluster %s lacks entry %d: %+v", c.Name, committed[c.ID], c.Services)
			}
		}
		return err
	}) {
		return nil
	}
	return status
}

// sound returns the status if all servers are ready, all replicas take part, and no change is under way.
func (s *storm) sound(ctx context.Context) (*client.Status, error) {
	if i := slices.IndexFunc(s.nodes, func(n *node) bool { return !n.ready() }); i >= 0 {
		return nil, fmt.Errorf("server %s is not ready", s.nodes[i].rig.Config.Name)
	}
	status, err := s.admin.Status(ctx)
	if err != nil {
		return nil, err
	}
	if len(status.Clusters) != len(clusters) || len(status.Servers) != len(s.nodes) ||
		slices.ContainsFunc(status.Servers, func(srv client.ServerStatus) bool { return !srv.Up || srv.Problem != "" }) {
		return nil, fmt.Errorf("%d clusters, and the servers %+v", len(status.Clusters), status.Servers)
	}
	for _, c := range status.Clusters {
		idle := slices.ContainsFunc(c.Services, func(svc client.ServiceStatus) bool { return svc.State != "leader" && svc.State != "follower" })
		if c.Leader == "" || c.Resizing || c.Suspended || idle {
			return nil, fmt.Errorf("cluster %s is %+v", c.Name, c)
		}
		if at := c.Sites; at != nil && (at.Switching || at.Beginning || at.StandbysUp < at.Standbys || at.Protected != at.Sync) {
			return nil, fmt.Errorf("the sites of cluster %s are %+v", c.Name, *at)
		}
	}
	core, err := s.admin.CoreServers(ctx)
	if err != nil {
		return nil, err
	}
	if core.Changing || slices.ContainsFunc(core.Servers, func(c admin.CoreServer) bool { return c.State != "leader" && c.State != "follower" }) {
		return nil, fmt.Errorf("the core servers are %+v", *core)
	}
	return status, nil
}

// rests waits until the idle realm is healthy by the product's own judgement, and its replicas are equal.
func (s *storm) rests() bool {
	return s.await("the idle realm is healthy, and its replicas are equal", func(ctx context.Context) error {
		status, err := s.sound(ctx)
		if err != nil {
			return err
		}
		if report := health.Judge(status); !report.Healthy {
			return fmt.Errorf("the health is %+v", *report)
		}
		for _, c := range status.Clusters {
			for _, svc := range c.Services {
				if first := c.Services[0]; svc.Applied != first.Applied || svc.StateHash != first.StateHash {
					return fmt.Errorf("cluster %s has the services %+v and %+v", c.Name, first, svc)
				}
			}
		}
		return nil
	})
}

// edit changes the newest definition. An attempt may take effect and still fail, so change must be repeatable.
func (s *storm) edit(change func(*realm.Realm)) bool {
	return s.await("the definition is changed", func(ctx context.Context) error {
		got, err := s.admin.GetRealm(ctx, 0)
		if err != nil {
			return err
		}
		def, err := realm.Parse("storm.yaml", got.Document)
		if err != nil {
			return err
		}
		change(def)
		document, err := realm.Marshal(def)
		if err != nil {
			return err
		}
		return failure(s.admin.ApplyRealm(ctx, document, "storm.yaml", client.IfRevision(got.Revision), client.AllowDelete()))
	})
}

// look returns the status of a cluster that has a leader, or nil if the storm has failed.
func (s *storm) look(cluster string) (found *client.ClusterStatus) {
	s.await("cluster "+cluster+" has a leader", func(ctx context.Context) error {
		status, err := s.admin.Status(ctx)
		if err != nil {
			return err
		}
		if c := clusterIn(status, cluster); c != nil && c.Leader != "" {
			found = c
			return nil
		}
		return fmt.Errorf("the clusters are %+v", status.Clusters)
	})
	return found
}

func clusterIn(status *client.Status, name string) *client.ClusterStatus {
	if i := slices.IndexFunc(status.Clusters, func(c client.ClusterStatus) bool { return c.Name == name }); i >= 0 {
		return &status.Clusters[i]
	}
	return nil
}

// votersOf returns the servers whose services have a vote, in order.
func votersOf(c *client.ClusterStatus) (servers []string) {
	for _, svc := range c.Voters() {
		servers = append(servers, svc.Server)
	}
	slices.Sort(servers)
	return servers
}
