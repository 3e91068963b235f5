package disaster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
)

// drill is one run. Only the goroutine of its test uses it.
type drill struct {
	Layout
	t        testing.TB
	machines Machines
	rng      *rand.Rand

	down            map[string]bool
	active, standby site
	home            string              // the cluster of the store mover
	confirmed       map[string][]string // the names of the messages, by the store to which they were published

	// Of the present disaster.
	queues  queues
	seen    []client.ClusterSites // what the active site said last; nothing was confirmed afterwards
	unheard bool                  // the standby site was down from before a release until the disaster, so its plan cannot ask for --release
}

// Run starts the servers, and loses the active site in each of the states.
func Run(t testing.TB, m Machines, l Layout, seed uint64, states []State) {
	d := &drill{Layout: l, t: t, machines: m, rng: rand.New(rand.NewPCG(seed, 0xd15a)), active: l.site(0), standby: l.site(1), home: "main"}
	d.down, d.confirmed = map[string]bool{}, map[string][]string{}
	d.queues.Brokers, _ = m.(Brokers)
	for _, name := range l.Servers() {
		m.Start(name)
	}
	d.apply()
	for _, state := range states {
		t.Logf("%+v: site %s is lost in the state %s", l, d.active.name, state.Name)
		d.level()
		d.publishToAll()
		d.level()
		d.seen, d.unheard = nil, false
		state.prepare(d)
		promote := d.promote
		if state.partly {
			promote = d.promoteClusters
		}
		plan := promote()
		d.compare(plan, state.lossless)
		d.active, d.standby = d.standby, d.active
		d.publish(orders, 3, 0)
		d.fillQueues()
		d.wayBack(plan)
		if state.partly {
			d.await("the realm follows its clusters", d.running(), func(ctx context.Context, c *client.Client) error {
				return failure(admin.New(c).SwitchSite(ctx, d.active.name, ""))
			})
		}
	}
}

func (d *drill) apply() {
	d.t.Helper()
	text := d.definition(d.home)
	if d.queues.Brokers != nil {
		text = append(text, "amqp: {vhosts: [{name: /, cluster: main}]}\n"...)
	}
	d.await("the definition is applied", d.running(), func(ctx context.Context, c *client.Client) error {
		return failure(c.Admin().ApplyRealm(ctx, text, "drill.yaml"))
	})
}

// publish publishes messages with some bytes behind their names. No fault is under way, so each must be confirmed.
func (d *drill) publish(store string, n, padding int) {
	d.t.Helper()
	if err := d.once(d.running(), func(ctx context.Context, c *client.Client) error {
		for range n {
			name := fmt.Sprintf("%s-%d", store, len(d.confirmed[store]))
			if _, err := c.Publish(ctx, store, &message.Message{Body: []byte(name + strings.Repeat(" ", padding))}); err != nil {
				return err
			}
			d.confirmed[store] = append(d.confirmed[store], name)
		}
		return nil
	}); err != nil {
		d.t.Fatalf("publish to %s: %v", store, err)
	}
}

// publishToAll gives each store new messages, also by the links.
func (d *drill) publishToAll() {
	d.t.Helper()
	for _, store := range []string{orders, other, mover, out, rio} {
		d.publish(store, 1+d.rng.IntN(4), 0)
	}
	d.publishToQueues()
	d.drained()
}

// look records what the active site says of the standby site.
func (d *drill) look() {
	d.t.Helper()
	d.await("the leaders describe the standby site", d.active.servers, func(ctx context.Context, c *client.Client) error {
		s, err := c.Admin().Sites(ctx)
		if err != nil {
			return err
		}
		if d.seen = s.Clusters; len(d.seen) != 2 || d.seen[0].Leader == "" || d.seen[1].Leader == "" {
			return fmt.Errorf("the clusters are %+v", d.seen)
		}
		return nil
	})
}

// promoteClusters loses the servers of the clusters, and promotes one cluster after the other. It returns their plans as one.
func (d *drill) promoteClusters() *admin.Promotion {
	d.t.Helper()
	d.kill(d.active.services...)
	d.start(d.standby.servers...)
	all := &admin.Promotion{}
	for _, name := range []string{"main", "second"} {
		var plan *admin.Promotion
		d.await("cluster "+name+" is promoted", d.standby.servers, func(ctx context.Context, c *client.Client) (err error) {
			if plan == nil {
				if plan, err = admin.New(c).PlanClusterPromotion(ctx, d.standby.name, name); err != nil {
					return err
				}
			}
			return failure(admin.New(c).PromoteCluster(ctx, d.standby.name, name, "drill", plan.Clusters[0].NeedsRelease != ""))
		})
		all.Clusters = append(all.Clusters, plan.Clusters...)
	}
	return all
}

// promote loses the active site, and promotes the other one. It gives --release only if the plan asks for it. It returns the plan.
func (d *drill) promote() (plan *admin.Promotion) {
	d.t.Helper()
	d.kill(d.active.servers...)
	d.start(d.standby.servers...)
	d.await("site "+d.standby.name+" is promoted", d.standby.servers, func(ctx context.Context, c *client.Client) (err error) {
		defer func() { // after a switch, a cluster may be active here already, and wait for the lost site
			if err != nil && strings.Contains(err.Error(), "perdure site release "+d.active.name) {
				err = errors.Join(err, failure(admin.New(c).ReleaseSite(ctx, d.active.name, "")))
			}
		}()
		if plan == nil {
			p, err := admin.New(c).PlanPromotion(ctx, d.standby.name)
			if err != nil {
				return err
			}
			if len(p.Missing) > 0 {
				return fmt.Errorf("the servers %v take no part", p.Missing)
			}
			plan = p
		}
		release := slices.ContainsFunc(plan.Clusters, func(c admin.PromotedCluster) bool { return c.NeedsRelease != "" })
		done, err := admin.New(c).PromoteSite(ctx, d.standby.name, "drill", release)
		if err == nil && done.Promoted {
			plan.Promoted, plan.Number = true, done.Number
		}
		return err
	})
	d.start(d.shop())
	d.await("the definition is known", d.standby.servers, func(ctx context.Context, c *client.Client) error {
		s, err := c.Admin().Status(ctx)
		if err != nil {
			return err
		}
		for _, part := range s.Clusters {
			if slices.ContainsFunc(part.Stores, func(s client.StoreStatus) bool { return s.Name == mover }) {
				d.home = part.Name // the promotion may have lost its move
				return nil
			}
		}
		return errors.New("no cluster has the store " + mover)
	})
	return plan
}

// read returns how often a store has each message.
func (d *drill) read(store string) (has map[string]int) {
	d.t.Helper()
	d.await("store "+store+" is read", d.running(), func(ctx context.Context, c *client.Client) error {
		has = map[string]int{}
		for m, err := range c.Browse(ctx, store) {
			if err != nil {
				return err
			}
			has[strings.TrimSpace(string(m.Body()))]++
		}
		return nil
	})
	return has
}

// compare compares the lag, the state and the plan with the loss. lossless says that the plan of a protected cluster must promise no loss.
func (d *drill) compare(plan *admin.Promotion, lossless bool) {
	d.t.Helper()
	for _, c := range plan.Clusters {
		lost := 0
		for _, store := range storesOf(c.Cluster, d.home) {
			has := d.read(store)
			for _, name := range d.confirmed[store] {
				if has[name] == 0 {
					lost++
				}
			}
		}
		i := slices.IndexFunc(d.seen, func(s client.ClusterSites) bool { return s.Cluster == c.Cluster })
		d.t.Logf("cluster %s has lost %d messages; the plan is %+v", c.Cluster, lost, c)
		switch {
		case lost > 0 && c.Lossless:
			d.t.Errorf("the plan is lossless, and cluster %s has lost %d confirmed messages", c.Cluster, lost)
		case lost > 0 && c.Sync && c.NeedsRelease == "" && !d.unheard:
			d.t.Errorf("the plan needs no release, and cluster %s has lost %d confirmed messages", c.Cluster, lost)
		case lossless && c.Sync && (!c.Lossless || c.NeedsRelease != ""):
			d.t.Errorf("cluster %s was protected, and the plan is %+v", c.Cluster, c)
		case !c.Continues && c.Source == "":
			d.t.Errorf("cluster %s begins empty, although the standby site had data", c.Cluster)
		}
		if i >= 0 && (lost > 0 && d.seen[i].Protected || uint64(lost) > d.seen[i].LagMessages) {
			d.t.Errorf("cluster %s has lost %d confirmed messages, and the active site had said %+v", c.Cluster, lost, d.seen[i])
		}
	}
}

// wayBack lets the old site return, stores the lost messages twice over, and audits all stores.
func (d *drill) wayBack(plan *admin.Promotion) {
	d.t.Helper()
	d.start(d.Servers()...)
	d.level()
	d.drained()
	d.recoverQueues(slices.ContainsFunc(plan.Clusters, func(c admin.PromotedCluster) bool { return c.Cluster == "main" && !c.Continues }))
	for range 2 {
		for _, part := range plan.Clusters {
			if part.Continues {
				continue // its switch had ended, so the old site sets nothing aside
			}
			d.await("the way back of cluster "+part.Cluster+" has ended", d.running(), func(ctx context.Context, c *client.Client) error {
				return d.machines.WayBack(ctx, admin.New(c), part.Cluster, storesOf(part.Cluster, d.home))
			})
		}
		d.drained()
		d.audit()
	}
	if !plan.Promoted || slices.ContainsFunc(plan.Clusters, func(c admin.PromotedCluster) bool { return !c.Lossless }) {
		return
	}
	d.await("the status is read", d.running(), func(ctx context.Context, c *client.Client) error {
		s, err := c.Admin().Status(ctx)
		for i := 0; err == nil && i < len(s.Clusters); i++ {
			for _, w := range s.Clusters[i].Warnings {
				if strings.Contains(w, "may have lost") && strings.Contains(w, fmt.Sprintf(".site-%d-", plan.Number)) {
					d.t.Errorf("the promotion was lossless, and the status says: %s", w)
				}
			}
		}
		return err
	})
}

// audit ends the test unless each store has each of its confirmed messages once, and no other ones.
func (d *drill) audit() {
	d.t.Helper()
	for _, store := range []string{orders, other, mover, out, hq, sink} {
		has, wrong := d.read(store), []string(nil)
		for _, name := range d.confirmed[sources[store]] {
			if has[name] != 1 {
				wrong = append(wrong, fmt.Sprintf("%s %d times", name, has[name]))
			}
			delete(has, name)
		}
		if len(wrong)+len(has) > 0 {
			d.t.Errorf("after the way back, store %s has %.500s, and the unknown messages %v", store, strings.Join(wrong, ", "), has)
		}
	}
	if d.t.Failed() {
		d.t.FailNow()
	}
}

// pause waits for a random time.
func (d *drill) pause(most time.Duration) { time.Sleep(time.Duration(d.rng.Int64N(int64(most)))) }
