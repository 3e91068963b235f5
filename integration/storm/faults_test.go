//go:build integration

package storm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
)

// faults has all that a storm can do. Any two faults overlap, unless they need the same resource.
var faults = []fault{
	{name: "restart", do: restart},
	{name: "crash", do: crash},
	{name: "cut", do: cut},
	{name: "isolate-leader", do: isolateLeader},
	{name: "clocks", do: stepClocks, needs: []resource{clocks}},
	{name: "wipe", do: wipe, needs: []resource{redundancy}},
	{name: "decay", do: decay, needs: []resource{redundancy}},
	{name: "past", do: past, needs: []resource{redundancy}},
	{name: "resize", do: resize, needs: []resource{definition}, only: withoutSites},
	{name: "move", do: move, needs: []resource{definition}},
	{name: "switch", do: switchSite, needs: []resource{definition}, only: withSites},
	{name: "force-quorum", do: forceQuorum, needs: []resource{redundancy, definition}, only: withoutSites},
	{name: "promote", do: promote, needs: []resource{redundancy, definition}, only: withSites},
}

type fault struct {
	name string
	// do causes the fault and ends it. It reports whether it has seen the fault take effect.
	do    func(*turn) bool
	needs []resource        // in ascending order
	only  func(layout) bool // nil stands for all layouts
}

func (f fault) fits(l layout) bool { return f.only == nil || f.only(l) }

func withSites(l layout) bool    { return l.standby != "" }
func withoutSites(l layout) bool { return l.standby == "" }

// resource is something that one fault has at a time.
type resource int

const (
	redundancy resource = iota // the right to destroy data; the fault keeps it until the data is copied again
	definition                 // the right to change the realm
	clocks                     // the right to set the wall clocks
	resources
)

// turn is one occurrence of a fault. Its goroutine owns it.
type turn struct {
	*storm
	fault
	rng *rand.Rand
}

// take waits for the resources, and causes the fault.
func (u *turn) take() bool {
	for _, r := range u.needs {
		u.tokens[r].lock()
		defer u.tokens[r].unlock()
	}
	if u.ctx.Err() != nil {
		return false
	}
	u.calm.lock()
	u.active.Add(1)
	u.calm.unlock()
	defer u.active.Add(-1)
	effect := u.do(u)
	u.say("ends; took effect: %v", effect)
	return effect
}

// alone waits until all other faults have ended, and lets none begin until end is called. The fault needs redundancy.
func (u *turn) alone() (end func()) {
	u.calm.lock()
	for u.active.Load() > 1 && u.ctx.Err() == nil {
		u.sleep(time.Second / 10)
	}
	return u.calm.unlock
}

func (u *turn) say(format string, args ...any) { u.step(u.name+": "+format, args...) }

func (u *turn) upTo(d time.Duration) time.Duration { return time.Duration(u.rng.Int64N(int64(d))) }

// some returns one server, or at times several.
func (u *turn) some() []string {
	return shuffled(u.rng, u.servers())[:pick(u.rng, []int{1, 1, 1, 2, 3, len(u.nodes)})]
}

// down stops servers, and starts them again when meanwhile has returned. With abrupt, no other host hears them stop.
func (u *turn) down(servers []string, abrupt bool, meanwhile func()) {
	for _, name := range slices.Sorted(slices.Values(servers)) {
		u.node(name).lock()
		defer u.node(name).unlock()
	}
	u.say("stops %v", servers)
	ctx, cancel := context.WithTimeout(u.ctx, patience)
	defer cancel()
	mend := func() {}
	if abrupt {
		around := func(from, to string) bool { return slices.Contains(servers, from) || slices.Contains(servers, to) }
		mend = u.breakLinks(around, testnet.Link{Cut: true})
		cancel()
	}
	var wg sync.WaitGroup
	for _, name := range servers {
		wg.Go(func() { u.stop(ctx, u.node(name)) })
	}
	wg.Wait()
	mend()
	meanwhile()
	u.say("starts %v", servers)
	for _, name := range servers {
		u.start(u.node(name))
	}
}

// destroy restarts servers with empty data directories.
func (u *turn) destroy(servers []string) {
	u.down(servers, true, func() {
		for _, name := range servers {
			if err := os.RemoveAll(u.node(name).rig.Config.Data); err != nil {
				u.failf("%v", err)
			}
		}
		u.sleep(u.upTo(2 * time.Second))
	})
}

func restart(u *turn) bool { return u.bounce(false) }
func crash(u *turn) bool   { return u.bounce(true) }

// bounce restarts servers. It takes effect if one of them was ready.
func (u *turn) bounce(abrupt bool) bool {
	servers := u.some()
	ready := slices.ContainsFunc(servers, func(name string) bool { return u.node(name).ready() })
	u.down(servers, abrupt, func() { u.sleep(u.upTo(4 * time.Second)) })
	return ready
}

// cut breaks links for a while, in one direction or in both. It takes effect if they were in use.
func cut(u *turn) bool {
	some := shuffled(u.rng, u.servers())[:1+u.rng.IntN(3)]
	how := pick(u.rng, []string{"both ways", "both ways", "outwards", "with the clients"})
	which := map[string]testnet.Links{
		"both ways":        u.apart(some),
		"outwards":         func(from, to string) bool { return u.apart(some)(from, to) && slices.Contains(some, from) },
		"with the clients": func(from, to string) bool { return slices.Contains(some, from) != slices.Contains(some, to) },
	}[how]
	state := pick(u.rng, []testnet.Link{{Cut: true}, {Silent: true}, {Latency: 300 * time.Millisecond}})
	before := u.net.Bytes(which)
	u.sleep(time.Second / 2)
	used := u.net.Bytes(which) > before
	u.say("%v, %s, %+v", some, how, state)
	defer u.breakLinks(which, state)()
	u.sleep(time.Second + u.upTo(6*time.Second))
	return used
}

// isolateLeader silences the links between a leader and the other servers. It takes effect if they elect another one.
func isolateLeader(u *turn) bool {
	before := u.look(pick(u.rng, clusters))
	if before == nil {
		return false
	}
	u.say("%s, which leads %s", before.Leader, before.Name)
	mend := u.breakLinks(u.apart([]string{before.Leader}), testnet.Link{Silent: true})
	u.sleep(3*time.Second + u.upTo(3*time.Second))
	mend()
	after := u.look(before.Name)
	return after != nil && after.Term != before.Term
}

// wipe destroys the data of a server with a service. It takes effect when the realm has replaced that.
func wipe(u *turn) bool {
	c := u.look(pick(u.rng, clusters))
	if c == nil {
		return false
	}
	u.destroy([]string{pick(u.rng, c.Services).Server})
	return u.heals() != nil
}

// past lets a server return from an older copy of its directory. It takes effect if the server fences a replica for that.
func past(u *turn) bool {
	n := u.node(pick(u.rng, u.servers()))
	name, data, older := n.rig.Config.Name, n.rig.Config.Data, n.rig.Config.Data+".older"
	u.down([]string{name}, u.rng.IntN(2) == 0, func() {
		if err := os.CopyFS(older, os.DirFS(data)); err != nil {
			u.failf("%v", err)
		}
	})
	u.sleep(time.Second + u.upTo(5*time.Second))
	// Only the others know better, so nothing else may fail until the server has met them.
	defer u.alone()()
	if u.heals() == nil {
		return false
	}
	u.restored.Store(true)
	mend, proofs := func() {}, u.proofs()
	if lagging := pick(u.rng, u.servers()); lagging != name && u.rng.IntN(2) == 0 {
		u.say("lets %s fall behind", lagging)
		mend = u.breakLinks(u.apart([]string{lagging}), testnet.Link{Cut: true})
		u.sleep(time.Second + u.upTo(3*time.Second))
	}
	u.down([]string{name}, true, func() {
		if err := errors.Join(os.RemoveAll(data), os.Rename(older, data)); err != nil {
			u.failf("%v", err)
		}
		u.sleep(u.upTo(3 * time.Second))
		mend()
	})
	return u.heals() != nil && u.proofs() > proofs
}

// proofs counts the lines of the servers' logs that name a copy from the past.
func (s *storm) proofs() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, line := range s.mu.logs {
		if strings.Contains(line, "from the past") {
			n++
		}
	}
	return n
}

// resize puts a cluster on three servers, or on all five. It takes effect when other servers have the votes.
func resize(u *turn) bool {
	before := u.look(pick(u.rng, clusters))
	if before == nil {
		return false
	}
	servers := votersOf(before)
	for slices.Equal(servers, votersOf(before)) {
		servers = slices.Sorted(slices.Values(shuffled(u.rng, u.servers())[:pick(u.rng, []int{3, 3, 5})]))
	}
	u.say("%s from %v to %v", before.Name, votersOf(before), servers)
	return u.edit(func(def *realm.Realm) {
		c := def.Cluster(before.Name)
		like := c.Services[0]
		c.Services = nil
		for _, server := range servers {
			like.Name, like.Server = "on-"+server, server
			c.Services = append(c.Services, like)
		}
	}) && u.await("the cluster has its new services", func(context.Context) error {
		if c := u.look(before.Name); c == nil || c.Resizing || !slices.Equal(votersOf(c), servers) {
			return fmt.Errorf("the cluster is %+v", c)
		}
		return nil
	})
}

// move moves a store to the other cluster, as docs/reference/definition.md says. It takes effect when only that cluster has the store.
func move(u *turn) bool {
	store, from, to := pick(u.rng, stores), "", ""
	u.say("store %s", store)
	for _, name := range clusters {
		u.await("cluster "+name+" is suspended", func(ctx context.Context) error { return failure(u.admin.SuspendCluster(ctx, name)) })
	}
	u.edit(func(def *realm.Realm) {
		old, s := def.Store(store)
		if to == "" {
			from, to = old.Name, clusters[1-slices.Index(clusters, old.Name)]
		}
		moved := *s
		old.Stores = slices.DeleteFunc(old.Stores, func(s realm.Store) bool { return s.Name == store })
		def.Cluster(to).Stores = append(def.Cluster(to).Stores, moved)
	})
	u.say("from %s to %s", from, to)
	for _, name := range shuffled(u.rng, clusters) {
		u.await("cluster "+name+" is resumed", func(ctx context.Context) error { return u.admin.ResumeCluster(ctx, name) })
		u.resumed.Add(1)
	}
	has := func(cluster string) bool {
		c := u.look(cluster)
		return c != nil && slices.ContainsFunc(c.Stores, func(s client.StoreStatus) bool { return s.Name == store })
	}
	return u.await("the store has moved", func(context.Context) error {
		if has(from) || !has(to) {
			return fmt.Errorf("cluster %s still has it, or %s lacks it", from, to)
		}
		return nil
	})
}

// switchSite lets the sites exchange their roles.
func switchSite(u *turn) bool {
	c := u.look(clusters[0])
	if c == nil {
		return false
	}
	u.say("to %s", c.Sites.Standby)
	return u.await("the sites are switched", func(ctx context.Context) error {
		return failure(u.admin.SwitchSite(ctx, c.Sites.Standby, ""))
	}) && u.servesIn(c.Sites.Standby)
}

// servesIn waits until all clusters have their leaders in a site.
func (u *turn) servesIn(site string) bool {
	return u.await("site "+site+" has all leaders", func(context.Context) error {
		for _, name := range clusters {
			if c := u.look(name); c == nil || !slices.Contains(sites[site], c.Leader) {
				return fmt.Errorf("cluster %s is %+v", name, c)
			}
		}
		return nil
	})
}

// forceQuorum destroys the data of a majority of a cluster, which may have confirmed messages behind a cut. Each group keeps
// a member. The operator forms the groups again. It takes effect if the cluster is in a later epoch.
func forceQuorum(u *turn) bool {
	since := time.Now()
	status := u.heals()
	if status == nil {
		return false
	}
	before, core := clusterIn(status, pick(u.rng, clusters)), u.servers()[:3]
	var victims []string
	spared := func(group []string) int {
		return len(slices.DeleteFunc(slices.Clone(group), func(server string) bool { return slices.Contains(victims, server) }))
	}
	for victims == nil || min(spared(core), spared(votersOf(&status.Clusters[0])), spared(votersOf(&status.Clusters[1]))) == 0 {
		victims = shuffled(u.rng, votersOf(before))[:len(votersOf(before))/2+1]
	}
	var dead []*client.ClusterStatus
	for i := range status.Clusters {
		if c := &status.Clusters[i]; 2*spared(votersOf(c)) < len(votersOf(c)) {
			dead = append(dead, c)
		}
	}
	defer u.ledger.mayLose(since, dead...)()
	mend := func() {}
	if u.rng.IntN(4) > 0 {
		u.say("cuts %v off", victims)
		mend = u.breakLinks(u.apart(victims), testnet.Link{Cut: true})
		u.sleep(2*time.Second + u.upTo(3*time.Second))
	}
	u.destroy(victims)
	mend()
	if spared(core) < 2 {
		u.force("", core, func(ctx context.Context) bool { // an interrupted attempt may have raised the revision
			now, err := u.admin.GetRealm(ctx, 0)
			if err != nil || now.Revision <= status.Revision {
				return false
			}
			core, err := u.admin.CoreServers(ctx)
			return err == nil && slices.ContainsFunc(core.Servers, func(c admin.CoreServer) bool { return c.State == "leader" })
		})
	}
	for _, c := range dead {
		u.force(c.Name, u.servers(), func(ctx context.Context) bool {
			now, err := u.admin.Status(ctx)
			return err == nil && clusterIn(now, c.Name) != nil && clusterIn(now, c.Name).Epoch > c.Epoch
		})
	}
	u.confirms()
	status = u.heals()
	return status != nil && clusterIn(status, before.Name).Epoch > before.Epoch
}

// force asks random servers to form a group again, until that has happened. An attempt may take effect and still fail.
func (u *turn) force(cluster string, servers []string, formed func(context.Context) bool) {
	u.await(fmt.Sprintf("the group %q is formed again", cluster), func(ctx context.Context) error {
		if formed(ctx) {
			return nil
		}
		err := u.at(ctx, pick(u.rng, servers), func(a *admin.Client) error { return failure(a.ForceQuorum(ctx, cluster, nil, true)) })
		u.say("forces %q: %v", cluster, err)
		return err
	})
	u.say("the group %q is formed again", cluster)
}

// promote loses the active site, promotes the other one, and lets the old one return. It takes effect if the promoted site leads.
func promote(u *turn) bool {
	since := time.Now()
	status := u.heals()
	if status == nil {
		return false
	}
	lost, kept := status.Clusters[0].Sites.Active, status.Clusters[0].Sites.Standby
	if u.standby == "async" {
		defer u.ledger.mayLose(since, &status.Clusters[0], &status.Clusters[1])()
	}
	state := pick(u.rng, []testnet.Link{{Cut: true}, {Silent: true}})
	u.say("cuts site %s off, %+v", lost, state)
	mend := u.breakLinks(u.apart(sites[lost]), state)
	u.sleep(time.Second + u.upTo(3*time.Second))
	operate := func() {
		u.await("site "+kept+" is promoted", func(ctx context.Context) error {
			return u.at(ctx, pick(u.rng, sites[kept]), func(a *admin.Client) error { return failure(a.PromoteSite(ctx, kept, "storm", false)) })
		})
		u.say("site %s is promoted", kept)
		u.sleep(u.upTo(3 * time.Second))
	}
	if u.rng.IntN(2) == 0 {
		u.down(sites[lost], true, operate)
	} else {
		operate()
	}
	mend()
	return u.heals() != nil && u.servesIn(kept) && u.confirms()
}
