package disaster

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// State is a moment in which the active site dies.
type State struct {
	Name     string
	prepare  func(*drill)
	only     func(Layout) bool // nil stands for all layouts
	lossless bool              // with standby: sync, the plan must say so
	partly   bool              // only the servers of the clusters die, and the realm lives
}

// States are all of them. The last one needs [Disks].
var States = []State{
	{Name: "healthy", prepare: (*drill).look, lossless: true},
	{Name: "behind", prepare: behind},
	{Name: "released", prepare: released, only: func(l Layout) bool { return l.Standby == "sync" && l.Size == 2 }},
	{Name: "copying", prepare: copying},
	{Name: "fenced", prepare: fenced, only: func(l Layout) bool { return l.Durability == "async" }},
	{Name: "switching", prepare: switching},
	{Name: "moved", prepare: moved},
	{Name: "clusters", prepare: clusters, partly: true, only: func(l Layout) bool { return l.Size == 2 }},
	{Name: "full", prepare: full},
}

// Draw returns the layout and the two states of a seed. The seeds take turns with the first state, and with the layouts in which it can happen.
func Draw(seed uint64, states []State) (Layout, []State) {
	first, layouts := states[seed%uint64(len(states))], []Layout(nil)
	for i := range 12 {
		l := Layout{Standby: []string{"sync", "async"}[i%2], Size: 1 + i%3, Durability: []string{"sync", "async"}[i/6]}
		if first.fits(l) {
			layouts = append(layouts, l)
		}
	}
	l := layouts[(seed/uint64(len(states))+seed%uint64(len(states)))%uint64(len(layouts))]
	states = slices.DeleteFunc(slices.Clone(states), func(s State) bool { return !s.fits(l) })
	return l, []State{first, states[rand.New(rand.NewPCG(seed, 0)).IntN(len(states))]}
}

func (s State) fits(l Layout) bool { return s.only == nil || s.only(l) }

// release lets the active site continue without the standby site.
func (d *drill) release() {
	if d.Standby == "sync" {
		d.await("site "+d.standby.name+" is released", d.active.servers, func(ctx context.Context, c *client.Client) error {
			return failure(admin.New(c).ReleaseSite(ctx, d.standby.name, ""))
		})
	}
}

// alone lets the active site confirm messages that the standby site lacks, because that is down.
func (d *drill) alone() {
	d.kill(d.standby.servers...)
	d.release()
	d.unheard = true
	d.publishToAll()
}

// behind also has messages that have not crossed their link yet.
func behind(d *drill) {
	d.alone()
	d.kill(d.shop())
	d.publish(out, 2, 0)
	d.look()
}

// released lets the standby site hear of the release, when no leader can send it the log any more.
func released(d *drill) {
	d.alone()
	d.look()
	d.kill(d.active.services...)
	d.start(d.standby.servers...)
	d.await("the standby site follows the realm", d.standby.core, func(ctx context.Context, c *client.Client) error {
		return failure(admin.New(c).CoreServers(ctx))
	})
	time.Sleep(5 * time.Second)
	d.unheard = false
}

// copying lets the standby site lack more than standby_log. Half of the time, it has begun to get a new copy.
func copying(d *drill) {
	d.alone()
	time.Sleep(31 * time.Second) // so long a leader keeps its log for every silent replica
	for range 2 {
		d.publish(orders, 128, standbyLog/8)
		time.Sleep(2 * time.Second)
	}
	time.Sleep(3 * time.Second)
	d.look()
	if main := d.seen[slices.IndexFunc(d.seen, func(s client.ClusterSites) bool { return s.Cluster == "main" })]; main.LagMessages < 256 {
		d.t.Errorf("the standby site lacks more than 256 messages, and the active site says %+v", main)
	}
	if d.rng.IntN(2) == 0 {
		d.start(d.standby.servers...)
		d.pause(time.Second / 2)
	}
}

// fenced cuts the power in both sites. The disks have everything, but no server can know that.
func fenced(d *drill) {
	time.Sleep(time.Second)
	d.kill(slices.Concat(d.active.servers, d.standby.servers)...)
	for _, server := range d.standby.services {
		d.reboot(server)
	}
}

// switching loses the old site of a switch.
func switching(d *drill) {
	d.look()
	ctx, cancel := context.WithCancel(d.t.Context())
	defer cancel()
	c, err := d.machines.Connect(ctx, d.active.servers)
	if err != nil {
		d.t.Fatal(err)
	}
	ended, to := make(chan struct{}), d.standby.name
	go func() {
		defer close(ended)
		_, _ = admin.New(c).SwitchSite(ctx, to, "") // the disaster may come first
	}()
	d.pause(400 * time.Millisecond)
	d.kill(d.active.servers...)
	cancel()
	<-ended
	_ = c.Close(ctx) // it has published nothing
}

// moved moves a store to the other cluster while the standby site is down.
func moved(d *drill) {
	d.alone()
	each := func(what string, do func(context.Context, *admin.Client, string) error) {
		for _, cluster := range []string{"main", "second"} {
			d.await("cluster "+cluster+" is "+what, d.running(), func(ctx context.Context, c *client.Client) error { return do(ctx, admin.New(c), cluster) })
		}
	}
	each("suspended", func(ctx context.Context, a *admin.Client, cluster string) error {
		return failure(a.SuspendCluster(ctx, cluster))
	})
	d.home = map[string]string{"main": "second", "second": "main"}[d.home]
	d.apply()
	each("resumed", func(ctx context.Context, a *admin.Client, cluster string) error { return a.ResumeCluster(ctx, cluster) })
	d.publish(mover, 3, 0)
}

// clusters lets the standby site be behind, two times out of three. The realm then tells it of the release.
func clusters(d *drill) {
	if d.rng.IntN(3) > 0 {
		d.alone()
	}
	d.look()
	d.unheard = false
}

// full fills the disks of the standby site, which runs and hears of the release.
func full(d *drill) {
	disks := d.machines.(Disks)
	for _, server := range d.standby.services {
		disks.Fill(server, true)
	}
	time.Sleep(3 * time.Second)
	d.release()
	d.publishToAll()
	d.look()
	d.kill(d.active.servers...)
	for _, server := range d.standby.services {
		disks.Fill(server, false)
	}
}
