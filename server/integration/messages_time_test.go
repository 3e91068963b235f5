//go:build integration

package integration

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

const year = 365 * 24 * time.Hour

// timedRealm is a realm whose servers have the same wall clock, which the test sets.
type timedRealm struct {
	t     *testing.T
	nodes []*node
	ahead atomic.Int64
	c     *client.Client
}

// timedDefinition has the stores q and other. keys are further keys of q.
func timedDefinition(servers int, keys string) string {
	var services []string
	for i := range servers {
		services = append(services, fmt.Sprintf("{name: main-%d, server: s%[1]d}", i+1))
	}
	return fmt.Sprintf("realm: test\nclusters: [{name: main, services: [%s], stores: [{name: other, endpoint: true}, "+
		"{name: q, endpoint: true, %s durables: [{name: w, type: shared}]}]}]", strings.Join(services, ", "), keys)
}

// newTimedRealm opens a realm without a definition.
func newTimedRealm(t *testing.T, servers int) *timedRealm {
	r, addrs := &timedRealm{t: t}, freeAddresses(t, 2*servers)
	var core []string
	for i := range servers {
		core = append(core, fmt.Sprintf("s%d=%s", i+1, addrs[i]))
	}
	for i := range servers {
		config := single(t)
		config.Name, config.Core = fmt.Sprint("s", i+1), strings.Join(core, ",")
		config.ListenPeer, config.ListenClient = addrs[i], addrs[servers+i]
		r.nodes = append(r.nodes, r.open(config))
	}
	r.nodes[0].until("it is ready", r.nodes[0].Ready)
	r.c = must(r.nodes[0].connectTo(strings.Join(addrs[servers:], ",")))
	t.Cleanup(func() { _ = r.c.Close(t.Context()) }) // the servers may have stopped
	return r
}

func (r *timedRealm) open(config server.Config) *node {
	return openOn(r.t, server.Network{Now: r.now}, config)
}

func (r *timedRealm) now() time.Time { return time.Now().Add(time.Duration(r.ahead.Load())) }

// set sets the clocks, and waits until the servers have heard each other.
func (r *timedRealm) set(ahead time.Duration) {
	r.ahead.Store(int64(ahead))
	time.Sleep(time.Second / 4)
}

// restart stops all servers for a time.
func (r *timedRealm) restart(after time.Duration) {
	for _, n := range r.nodes {
		n.stop()
	}
	time.Sleep(after)
	for i, n := range r.nodes {
		r.nodes[i] = r.open(n.config)
	}
	r.nodes[0].until("it is ready", r.nodes[0].Ready)
}

func (r *timedRealm) publish(ms ...*message.Message) {
	tx := r.c.Tx()
	for _, m := range ms {
		tx = tx.Publish("q", m)
	}
	must(tx.Commit(r.nodes[0].ctx()))
}

func (r *timedRealm) take(lease time.Duration) client.Taken {
	r.t.Helper()
	list := must(r.c.Take(r.nodes[0].ctx(), "q", "w", client.TakeOptions{Max: 1, Lease: lease, Wait: 10 * time.Second}))
	if len(list) != 1 {
		r.t.Fatalf("%d messages come within 10 s", len(list))
	}
	return list[0]
}

func (r *timedRealm) settle(s client.Settlement) {
	r.t.Helper()
	if err := must(r.c.Settle(r.nodes[0].ctx(), "q", "w", s))[0]; err != nil {
		r.t.Fatal(err)
	}
}

// after compares the durable when some time has passed.
func (r *timedRealm) after(d time.Duration, pending, delayed uint64) {
	r.t.Helper()
	time.Sleep(d)
	if got := must(r.c.Admin().Durable(r.nodes[0].ctx(), "q", "w")); got.Pending != pending || got.Delayed != delayed {
		r.t.Fatalf("%d of %d messages are delayed, want %d of %d", got.Delayed, got.Pending, delayed, pending)
	}
}

func (r *timedRealm) problems() string {
	return strings.Join(must(r.c.Admin().Status(r.nodes[0].ctx())).Clusters[0].Problems, "; ")
}

// The clocks are set while messages wait, and before others are published. Only stamps and delivery times follow them.
func TestClocksMoveNoDuration(t *testing.T) {
	t.Parallel()
	for _, by := range []time.Duration{time.Hour, year, -year} {
		for _, servers := range []int{1, 3} {
			t.Run(fmt.Sprint(by, " on ", servers), func(t *testing.T) {
				testnet.Bubble(t, func(t *testing.T) {
					r := newTimedRealm(t, servers)
					r.nodes[0].apply(timedDefinition(servers, ""))
					p := must(r.c.Publisher(t.Context(), "q"))
					timer := &message.Message{DeliverAfter: 10 * time.Second, TTL: 20 * time.Second}
					r.publish(&message.Message{DeliverAt: r.now().Add(time.Minute)}, timer)
					r.set(by)
					must(p.Publish(t.Context(), timer))
					fixed := uint64(0)
					if by < 0 {
						fixed = 1
					}
					r.after(9*time.Second, 3, fixed+2)
					r.set(0)
					r.after(2*time.Second, 3, fixed)
					r.after(8*time.Second, 3, fixed)
					r.after(2*time.Second, 1, fixed)
					r.after(40*time.Second, 1, 0)
					r.settle(client.Ack(r.take(0).Receipt()))
					for _, ahead := range []time.Duration{by, 0} {
						r.set(ahead)
						r.publish(&message.Message{})
						m := r.take(0)
						if r.settle(client.Ack(m.Receipt())); m.Stamp().Sub(r.now()).Abs() > time.Second {
							t.Errorf("the clocks say %v, and the stamp is %v", r.now(), m.Stamp())
						}
					}
				})
			})
		}
	}
}

// A duration counts the time with a leader: also what the last leader has not logged, and nothing of an outage.
func TestDurationsRunWithALeader(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newTimedRealm(t, 3)
		r.nodes[0].apply(timedDefinition(3, ""))
		r.publish(&message.Message{DeliverAfter: 10 * time.Minute, TTL: 10*time.Minute + 20*time.Second})
		for i := range 20 { // the leader logs its time about every 9 s
			time.Sleep(7 * time.Second)
			must(admin.New(r.c).LeadCluster(t.Context(), "main", fmt.Sprint("main-", i%3+1)))
		}
		r.after(10*time.Minute-145*time.Second, 1, 1)
		r.after(7*time.Second, 1, 0)
		r.restart(3 * time.Hour)
		r.after(12*time.Second, 1, 0)
		r.after(8*time.Second, 0, 0)
	})
}

// A server starts once with a clock that is ahead. Its backup restores, its stores move, and time passes.
func TestClockThatWasAhead(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newTimedRealm(t, 1)
		r.nodes[0].apply(timedDefinition(1, ""))
		for _, ahead := range []time.Duration{24 * time.Hour, 0} {
			r.set(ahead)
			r.restart(0)
			r.publish(&message.Message{TTL: time.Hour})
		}
		dir := filepath.Join(t.TempDir(), "backup")
		must(backup.Create(t.Context(), r.c, dir))
		must(admin.New(r.c).SuspendCluster(t.Context(), "main"))
		must(r.c.Admin().ApplyRealm(t.Context(), []byte(timedDefinition(1, "durability: async,")), "test.yaml"))
		r.nodes[0].until("the store has moved", func() bool { return admin.New(r.c).ResumeCluster(t.Context(), "main") == nil })
		r.after(0, 2, 0)
		r.nodes[0].stop()

		r = newTimedRealm(t, 1)
		must(must(backup.Read(dir)).Restore(t.Context(), r.c))
		r.settle(client.Ack(r.take(0).Receipt()))
		r.settle(client.Nack(r.take(0).Receipt(), time.Second, ""))
		r.after(3*time.Second, 1, 0)
		must(admin.New(r.c).RaiseLevels(t.Context()))
		r.publish(&message.Message{})
		if r.after(0, 2, 0); r.problems() != "" {
			t.Errorf("after the restore: %s", r.problems())
		}
		r.after(50*time.Minute, 2, 0)
		r.after(11*time.Minute, 1, 0)
	})
}

// A worker could not extend its lease while the servers were down. It has client_timeout to do so afterwards.
func TestLeaseOutlastsOutage(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newTimedRealm(t, 1)
		r.nodes[0].apply(timedDefinition(1, ""))
		r.publish(&message.Message{})
		m := r.take(10 * time.Second)
		time.Sleep(9 * time.Second)
		r.publish(&message.Message{DeliverAfter: time.Hour}) // the log has that time now
		r.restart(time.Minute)
		time.Sleep(3 * time.Second)
		r.settle(client.Extend(m.Receipt(), time.Second))
		if again := r.take(0); again.ID() != m.ID() || again.FailedDeliveries() != 1 {
			t.Errorf("message %v comes with %d failures", again.ID(), again.FailedDeliveries())
		}
	})
}

// Delays cross a link as delays, also those that were published while the clocks were wrong.
func TestLinkKeepsDelays(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newTimedRealm(t, 1)
		r.nodes[0].apply(timedDefinition(1, "") + "\nlinks: [{name: l, from: [other], to: q}]")
		must(r.c.Admin().PauseLink(t.Context(), "l"))
		r.set(year)
		tx := r.c.Tx().Publish("other", &message.Message{DeliverAt: r.now().Add(time.Hour)})
		for _, delay := range []time.Duration{time.Second, 30 * time.Second, 20 * time.Second} {
			tx = tx.Publish("other", &message.Message{DeliverAfter: delay})
		}
		must(tx.Commit(t.Context()))
		must(r.c.Tx().Publish("other", &message.Message{DeliverAfter: time.Second}).Commit(t.Context()))
		r.set(0)
		time.Sleep(10 * time.Second)
		must(r.c.Admin().ResumeLink(t.Context(), "l"))
		r.after(9*time.Second, 5, 3)
		r.after(3*time.Second, 5, 2)
		r.after(10*time.Second, 5, 1)
	})
}

// A state that was saved while the clocks were ahead has the greater time. --load takes the later one all the same.
func TestStartLoadAfterClockWasAhead(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newTimedRealm(t, 3)
		r.nodes[0].apply(timedDefinition(3, ""))
		save := func(i int) {
			r.publish(&message.Message{})
			time.Sleep(time.Second)
			r.nodes[i].save(&perdurepb.SaveClusterRequest{Service: fmt.Sprint("main-", i+1), ToServer: true, Online: true})
		}
		r.set(year)
		r.restart(0)
		save(0)
		r.set(0)
		must(admin.New(r.c).RaiseLevels(t.Context()))
		save(1)
		r.nodes = afresh(t, r.nodes, true)
		r.nodes[0].apply(timedDefinition(3, ""))
		r.nodes[0].wantStates("main.main-1.state.loaded")
		r.nodes[1].wantStates("main.main-2.state.loaded")
		r.after(time.Second, 2, 0)
	})
}

// A window opens and closes when the clocks are set across its edges.
func TestWindowFollowsTheClocks(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newTimedRealm(t, 1)
		clock := func(after time.Duration) string { return r.now().UTC().Add(after).Format(time.TimeOnly) }
		r.nodes[0].apply(timedDefinition(1, fmt.Sprintf("read_write: [{from: %q, to: %q}],", clock(2*time.Hour), clock(4*time.Hour))))
		for _, ahead := range []time.Duration{0, 3 * time.Hour, 0} {
			r.set(ahead)
			time.Sleep(2 * time.Second)
			if _, err := r.c.Tx().Publish("q", &message.Message{}).Commit(r.nodes[0].ctx()); errors.Is(err, client.ErrReadOnly) != (ahead == 0) {
				t.Fatalf("with clocks that are %v ahead: %v", ahead, err)
			}
		}
	})
}

// While a cluster waits for its standby site, its leader refuses all clients. No time to live and no lease ends meanwhile.
func TestDurationsWaitForTheStandby(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		sites := openSites(t, 1, "sync")
		e1 := sites.nodes["e1"]
		e1.apply(replace(t, sites.document, "stores: [", "stores: [{name: q, endpoint: true, durables: [{name: w, type: shared}]}, "))
		sites.publish("e", "a", "w1")
		e1.until("the cluster is protected", func() bool {
			list, err := e1.admin.ListSites(e1.ctx(), &perdurepb.ListSitesRequest{})
			return err == nil && list.Clusters[0].Protected
		})
		r := &timedRealm{t: t, nodes: []*node{e1}, c: must(e1.connectTo(e1.ClientAddr()))}
		t.Cleanup(func() { _ = r.c.Close(t.Context()) }) // the context has ended
		r.publish(&message.Message{}, &message.Message{TTL: 20 * time.Second})
		m := r.take(20 * time.Second)
		sites.stop("w1")
		time.Sleep(time.Minute)
		sites.start("w1")
		r.after(8*time.Second, 2, 0)
		r.settle(client.Extend(m.Receipt(), time.Second))
		if again := r.take(0); again.ID() != m.ID() && r.take(0).ID() != m.ID() {
			t.Error("the lease does not end")
		}
		r.after(15*time.Second, 1, 0)
	})
}
