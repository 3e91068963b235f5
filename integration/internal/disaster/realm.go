package disaster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/testwait"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cluster/raftlog"
)

// Machines run the servers of a [Layout].
type Machines interface {
	Start(server string)
	// Kill ends servers at once, and no other server hears them stop.
	Kill(servers ...string)
	// Data returns the data directory of a server.
	Data(server string) string
	Connect(ctx context.Context, servers []string) (*client.Client, error)
	// WayBack stores the messages again that the newest promotion has lost in some stores of a cluster.
	WayBack(ctx context.Context, admin *admin.Client, cluster string, stores []string) error
}

// Disks are Machines whose disks can be full.
type Disks interface {
	Fill(server string, full bool)
}

// Layout describes a realm with two sites, and one server outside both.
type Layout struct {
	Standby    string // sync or async
	Durability string
	// Size is the number of servers in a site: 1 or 3, which run everything, or 2, of which only one is a core server.
	Size int
}

// Servers returns the names of all servers. The first ones found the realm.
func (l Layout) Servers() (names []string) {
	for i := range 2*l.Size + 1 {
		names = append(names, fmt.Sprint("s", i+1))
	}
	return names
}

// Founders returns the number of core servers in a site.
func (l Layout) Founders() int { return len(l.site(0).core) }

type site struct {
	name                    string
	servers, core, services []string
}

func (l Layout) site(i int) site {
	s := site{name: []string{"east", "west"}[i], servers: l.Servers()[i*l.Size:][:l.Size]}
	if s.core, s.services = s.servers, s.servers; l.Size == 2 {
		s.core, s.services = s.servers[:1], s.servers[1:]
	}
	return s
}

// shop is the server outside the sites.
func (l Layout) shop() string { return l.Servers()[2*l.Size] }

// The stores. Links lead from rio to hq, and from out to sink. The cluster shop has rio and sink, and no sites.
const orders, other, mover, hq, out, rio, sink = "orders", "other", "mover", "hq", "out", "rio", "sink"

// sources has the store to which a client publishes the messages of each audited store.
var sources = map[string]string{orders: orders, other: other, mover: mover, out: out, hq: rio, sink: out}

// standbyLog is small, so that a standby site soon needs a new copy.
const standbyLog = 256 << 10

// storesOf returns the stores of main or second, while the store mover is in one of them.
func storesOf(cluster, home string) []string {
	stores := map[string][]string{"main": {orders, hq, out}, "second": {other}}[cluster]
	if cluster == home {
		stores = append(stores, mover)
	}
	return stores
}

// definition returns the definition with the store mover in the cluster home.
func (l Layout) definition(home string) []byte {
	const kept = "endpoint: true, durables: [{name: archive, type: standard}]"
	text, services := "realm: drill\nsites:\n", ""
	for i := range 2 {
		s := l.site(i)
		text += fmt.Sprintf("  - {name: %s, servers: [%s], core: [%s]}\n", s.name, strings.Join(s.servers, ", "), strings.Join(s.core, ", "))
		for _, server := range s.services {
			services += fmt.Sprintf("      - {name: on-%s, server: %[1]s}\n", server)
		}
	}
	text += "clusters:\n"
	for _, name := range []string{"main", "second"} {
		text += fmt.Sprintf("  - name: %s\n    durability: %s\n    suspend_grace: 1s\n    sites: [east, west]\n    standby: %s\n    standby_log: %d\n"+
			"    services:\n%s    stores:\n", name, l.Durability, l.Standby, standbyLog, services)
		for _, store := range storesOf(name, home) {
			text += fmt.Sprintf("      - {name: %s, %s}\n", store, kept)
		}
	}
	return fmt.Appendf([]byte(text), `  - name: shop
    services: [{name: a, server: %s}]
    stores: [{name: rio, endpoint: true, retention: {time: 24h}}, {name: sink, %s}]
links: [{name: up, from: rio, to: hq, byte_limit: 1GiB}, {name: down, from: out, to: sink, byte_limit: 1GiB}]
`, l.shop(), kept)
}

// patience is the time in which each awaited thing must happen.
const patience = 2 * time.Minute

// await repeats try with a new client of some servers, until it succeeds. Otherwise the test ends.
func (d *drill) await(what string, servers []string, try func(context.Context, *client.Client) error) {
	d.t.Helper()
	poll := testwait.Poll{Limit: patience, Every: time.Second / 4}
	if err := poll.For(context.Background(), func(context.Context) error { return d.once(servers, try) }); err != nil {
		d.t.Fatalf("waited %v until %s: %v", patience, what, err)
	}
}

func (d *drill) once(servers []string, try func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(d.t.Context(), patience/2)
	defer cancel()
	c, err := d.machines.Connect(ctx, servers)
	if err != nil {
		return err
	}
	err = try(ctx, c)
	cancel()
	_ = c.Close(ctx) // try has all outcomes
	return err
}

// running returns the servers that run.
func (d *drill) running() []string {
	return slices.DeleteFunc(d.Servers(), func(name string) bool { return d.down[name] })
}

func (d *drill) kill(servers ...string) {
	servers = slices.DeleteFunc(slices.Clone(servers), func(name string) bool { return d.down[name] })
	d.machines.Kill(servers...)
	for _, name := range servers {
		d.down[name] = true
	}
}

func (d *drill) start(servers ...string) {
	for _, name := range servers {
		if d.down[name] {
			d.down[name] = false
			d.machines.Start(name)
		}
	}
}

// reboot leaves the async logs of a server that is down as after a power cut.
func (d *drill) reboot(server string) {
	dir := filepath.Join(d.machines.Data(server), "async")
	e, err := raftlog.Open(raftlog.Options{Dir: dir, Mode: raftlog.Async, BootID: func() (string, error) { return "an earlier boot", nil }})
	if err != nil {
		d.t.Fatal(err)
	}
	registry := filepath.Join(dir, "registry")
	unclean, err := os.ReadFile(registry)
	if err := errors.Join(err, e.Close(), os.WriteFile(registry, unclean, 0o600)); err != nil {
		d.t.Fatal(err)
	}
}

// level waits until all servers answer, and the standby site has everything.
func (d *drill) level() {
	d.t.Helper()
	d.await("the standby site has caught up", d.running(), func(ctx context.Context, c *client.Client) error {
		s, err := c.Admin().Status(ctx)
		if err != nil {
			return err
		}
		for _, part := range s.Clusters {
			idle := slices.ContainsFunc(part.Services, func(svc client.ServiceStatus) bool { return svc.State != "leader" && svc.State != "follower" })
			at := part.Sites
			if part.Leader == "" || idle || at != nil && (at.Switching || at.Beginning || at.LagEntries > 0 || at.Protected != at.Sync) {
				return fmt.Errorf("cluster %s has the leader %q, the services %+v and the sites %+v", part.Name, part.Leader, part.Services, at)
			}
		}
		core, err := admin.New(c).CoreServers(ctx)
		if err == nil && (core.Changing || len(s.Clusters) != 3) {
			err = fmt.Errorf("%d clusters, and the core servers %+v", len(s.Clusters), *core)
		}
		return err
	})
}

// drained waits until the links have forwarded everything.
func (d *drill) drained() {
	d.t.Helper()
	d.await("the links have no backlog", d.running(), func(ctx context.Context, c *client.Client) error {
		links, err := c.Admin().Links(ctx)
		if err == nil && (len(links) != 2 || slices.ContainsFunc(links, func(l client.LinkStatus) bool { return l.Backlog > 0 || l.State != "running" })) {
			err = fmt.Errorf("the links are %+v", links)
		}
		return err
	})
}

func failure[T any](_ T, err error) error { return err }
