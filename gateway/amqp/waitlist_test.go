//go:build integration

package amqp

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
)

// rebinder is a client that changes the topology with each step.
type rebinder struct {
	ch    testChannel
	queue string
	steps atomic.Int64
}

// rebinders returns one client for each of the nodes.
func rebinders(nodes ...*node) (all []*rebinder) {
	for i, n := range nodes {
		r := &rebinder{ch: n.channel(), queue: strconv.Itoa(i)}
		r.ch.queue(r.queue)
		all = append(all, r)
	}
	return all
}

func (r *rebinder) step() {
	id := []wire.ID{wire.QueueBind, wire.QueueUnbind}[r.steps.Load()%2]
	r.ch.call(method{ID: id, Queue: r.queue, Exchange: "amq.direct", Key: "k"})
	r.steps.Add(1)
}

// rebindAll lets the clients make steps until ctx ends, or one of them has made most.
func rebindAll(ctx context.Context, all []*rebinder, most int64) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var running sync.WaitGroup
	for _, r := range all {
		running.Go(func() {
			defer stop()
			for ctx.Err() == nil && r.steps.Load() < most {
				r.step()
			}
		})
	}
	running.Wait()
}

func topologyMap(t *testing.T, c *client.Client) *client.Map {
	return must(c.Map(t.Context(), "amqp-topology", "topology", client.MustExist()))
}

func TestFollowersGetTheirShareOfChanges(t *testing.T) {
	for _, followers := range []int{1, 2} {
		t.Run(strconv.Itoa(followers), func(t *testing.T) {
			onSeveral(t, 3, func(t *testing.T, nodes []*node) {
				lead(nodes, 0)
				const most = 60
				all := rebinders(append([]*node{nodes[0], nodes[0], nodes[0]}, nodes[1:1+followers]...)...)
				began := time.Now()
				rebindAll(t.Context(), all, most)
				for i, r := range all {
					t.Logf("client %d has made %d steps in %v", i, r.steps.Load(), time.Since(began))
					if r.steps.Load() < most/4 {
						t.Errorf("client %d has less than a quarter of the steps of another", i)
					}
				}

				// A gateway without competition stops using the list.
				all[0].step()
				all[0].step()
				m := topologyMap(t, nodes[0].keeper())
				for d, err := range m.Watch(t.Context(), client.WithPrefix("waiting/")) {
					if must(d, err).EndOfSnapshot() {
						all[0].step()
						must(m.Put(t.Context(), "waiting/end", nil))
						continue
					}
					equal(t, "the next key of the waitlist", d.Key(), "waiting/end")
					break
				}
			})
		})
	}
}

func TestCommandChangesABusyTopology(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		const most = 200
		all, ch, c := rebinders(nodes[0], nodes[0], nodes[0]), nodes[0].channel(), nodes[1].Connect()
		ch.queue("old")
		var durable string
		nodes[0].gateway.virtualHost("/").host.View(func(t *topology.Topology) { durable = t.Queue("old").DurableName() })
		ctx, stop := context.WithCancel(t.Context())
		var busy sync.WaitGroup
		busy.Go(func() { rebindAll(ctx, all, most) })
		equal(t, "the error of the command", DeleteQueue(ctx, c, "/", durable), nil)
		stop()
		busy.Wait()
		if steps := all[0].steps.Load(); steps > most/2 {
			t.Errorf("the command has waited for %d steps of a client", steps)
		}
		equal(t, "the queue exists", ch.exists("old"), false)
	})
}

func TestWaitlistOpensNoOtherKey(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.channel().queue("work")
		c, ttl := n.Connect(), client.WithTTL(time.Second)
		m := topologyMap(t, c)
		join := func() *client.Tx { return c.Tx().Put(m, "waiting/a", nil, ttl) }
		for what, tx := range map[string]*client.Tx{
			"a key that never expires": c.Tx().Put(m, "waiting/a", nil),
			"an entry that expires":    c.Tx().Put(m, "q/a", nil, ttl),
			"an entry behind the key":  join().Put(m, "q/a", nil, ttl),
			"the deletion of an entry": c.Tx().Delete(m, "waiting/b", "q/a"),
			"the key as a dead letter": c.Tx().Publish("amqp-letters", &message.Message{Key: "waiting/a", TTL: time.Second}),
			"the deletion of the head": join().Delete(m, "waiting/b", "head"),
		} {
			if _, err := tx.Commit(t.Context()); err == nil {
				t.Errorf("the server accepts %s", what)
			}
		}
		must(join().Commit(t.Context()))
		equal(t, "the error of leaving", m.Delete(t.Context(), "waiting/a"), nil)
	})
}

func TestDeadGatewayDelaysOneChange(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		all := rebinders(nodes...)
		must(topologyMap(t, nodes[0].keeper()).Put(t.Context(), "waiting/dead", nil))
		time.Sleep(100 * time.Millisecond)
		for i, want := range []time.Duration{2 * time.Second, 0, 0, 0} {
			began := time.Now()
			all[i%len(all)].step()
			equal(t, "the time of a change", time.Since(began).Round(time.Second), want)
		}
	})
}

func TestInterruptedCommandLeavesTheWaitlist(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		r, m := rebinders(n)[0], topologyMap(t, n.keeper())
		must(m.Put(t.Context(), "waiting/test", nil))
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		equal(t, "the command fails", DeleteQueue(ctx, n.Connect(), "/", n.durableNamed(r.queue)) != nil, true)
		equal(t, "the error of leaving", m.Delete(t.Context(), "waiting/test"), nil)
		began := time.Now()
		r.step()
		equal(t, "the time of a change", time.Since(began).Round(time.Second), 0)
	})
}

func TestStoppingGatewayPassesADeadOne(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		nodes[2].channel().call(method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true})
		must(topologyMap(t, nodes[0].keeper()).Put(t.Context(), "waiting/dead", nil))
		time.Sleep(100 * time.Millisecond)
		nodes[2].gateway.Stop()
		synctest.Wait()
		nodes[0].gateway.virtualHost("/").host.View(func(now *topology.Topology) { equal(t, "the exclusive queue", now.Queue("own"), nil) })
	})
}

func TestUsersOfAVirtualHostCannotJoinTheWaitlist(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		for _, user := range []string{"cook", "publish", "subscribe"} {
			tx := g.Connect(client.WithCredentials(client.Token(g.token(user, time.Hour)))).Tx().Publish("amqp", &message.Message{})
			_, err := tx.Publish("amqp-topology", &message.Message{Key: "waiting/a", TTL: time.Second}).Commit(t.Context())
			equal(t, user+" is denied", errors.Is(err, client.ErrPermissionDenied), true)
		}
	})
}

// Two gateways declare one exchange. The second finds nothing to change at the front of the list, and must still leave it.
func TestGatewayWithoutAChangeLeavesTheWaitlist(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		all, m := rebinders(nodes...), topologyMap(t, nodes[0].keeper())
		must(m.Put(t.Context(), "waiting/test", nil))
		time.Sleep(100 * time.Millisecond)
		for _, r := range all[1:] {
			r.ch.send(method{ID: wire.ExchangeDeclare, Exchange: "same", Type: "direct"})
		}
		time.Sleep(100 * time.Millisecond)
		began := time.Now()
		equal(t, "the error of leaving", m.Delete(t.Context(), "waiting/test"), nil)
		for _, r := range all[1:] {
			r.ch.expect(wire.ExchangeDeclareOK)
		}
		all[0].step()
		equal(t, "the time of three changes", time.Since(began).Round(time.Second), 0)
	})
}
