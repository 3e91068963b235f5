package chaos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
)

// mesh links each of three stores to the others. Each store has each message of the others exactly once, in the order of
// its source, unless the link's matcher keeps it there. No message returns to its source.
var mesh = linked("mesh",
	`{name: mesh, from: [mesh-1, mesh-2, mesh-3], to: [mesh-1, mesh-2, mesh-3], matcher: '{"crosses":{"is":true}}'}`)

// hub promises the same with two spokes, whose messages the first store relays.
var hub = linked("hub",
	`{name: up, from: [hub-2, hub-3], to: hub-1, matcher: '{"crosses":{"is":true}}'}`,
	`{name: down, from: hub-1, to: [hub-2, hub-3], relay: true, matcher: '{"crosses":{"not":false}}'}`)

// linked returns a workload of three stores. The first one begins in the second cluster, and the last one has a subscriber.
func linked(name string, links ...string) workload {
	const keys = "retention: {time: 720h}, durables: [" + archive + "%s]" // a restored destination needs the retention
	w := workload{name: name, links: links, apart: true, drains: []string{name + "-3/work"}, stores: []store{
		{name: name + "-1", mayLimit: true, keys: fmt.Sprintf(keys, ""), second: true},
		{name: name + "-2", mayLimit: true, keys: fmt.Sprintf(keys, "")},
		{name: name + "-3", mayLimit: true, keys: fmt.Sprintf(keys, ", {name: work, type: shared}")},
	}}
	stores := storesOf([]workload{w})
	w.start = func(r *run) checks {
		n, got := newNetwork(r, stores...), guard(map[string]bool{})
		r.sources(name+"-publisher", 1, n.publish)
		r.sinks(name+"-worker", 1, func(l *life) error {
			s, err := l.c.Subscribe(l.ctx, stores[2], client.Durable("work"))
			for err == nil {
				var d client.Delivery
				if d, err = s.Receive(l.ctx); err == nil {
					got.with(func(got map[string]bool) { got[string(d.Body())] = true })
					l.step()
					err = except(d.Ack(), unsettled...)
				}
			}
			return err
		})
		return checks{audit: func(a *audit) {
			n.judge(a, n.read(a))
			for _, g := range n.ledgers {
				a.delivers(stores[2], "work", g, crosses, got)
			}
		}}
	}
	return w
}

// network is a set of stores in which the messages of each reach all others. A body begins with the name of its source.
type network struct {
	ledgers []*ledger
	sent    map[string][]string // by source: the messages that cross, in its order; the audit of the realm sets it
}

func newNetwork(r *run, stores ...string) *network {
	n := &network{sent: map[string][]string{}}
	for _, store := range stores {
		n.ledgers = append(n.ledgers, r.ledger(store))
	}
	return n
}

func from(store string) func(body string) bool {
	return func(body string) bool { return keyOf(body) == store }
}

func crosses(body string) bool { return !strings.Contains(body, " stays ") }

// publish gives each store a batch at the same time. Some messages stay, and some have a delay.
func (n *network) publish(l *life) (err error) {
	publishers := make([]*client.Publisher, len(n.ledgers))
	for i, g := range n.ledgers {
		if publishers[i], err = l.c.Publisher(l.ctx, g.store); err != nil {
			return err
		}
	}
	for err == nil && l.every(400*time.Millisecond) {
		var outcomes []func() error
		for i, g := range n.ledgers {
			for range 1 + l.rng.IntN(3) {
				kind := pick(l.rng, []string{"stays", "waits", "goes", "goes", "goes"})
				m := g.begin(l, g.store+" "+kind).SetBool("crosses", kind != "stays")
				if kind == "waits" {
					m.DeliverAfter = time.Second
				}
				future := publishers[i].PublishAsync(l.ctx, m)
				outcomes = append(outcomes, func() error {
					receipt, err := future.Wait(l.ctx)
					return g.end(m, receipt.ID, err)
				})
			}
		}
		for _, outcome := range outcomes {
			err = cmp.Or(err, outcome())
		}
		if err == nil {
			l.step()
		}
	}
	return err
}

// read publishes a last message to each store. It returns the other messages of the stores when each has all last ones.
// So the links have done their work, and those of a restored source have not taken new ids for old ones.
func (n *network) read(a *audit) map[string][]stored {
	a.err = cmp.Or(a.err, editRealm(a.ctx, admin.New(a.c), liftLimits)) // a backup may have them
	const last = "last"
	for _, g := range n.ledgers {
		_, err := a.c.Tx().Publish(g.store, (&message.Message{Key: last, Body: []byte(g.store)}).SetBool("crosses", true)).Commit(a.ctx)
		a.err = cmp.Or(a.err, err)
	}
	lists := map[string][]stored{}
	for _, g := range n.ledgers {
		if a.err != nil {
			break
		}
		if err := a.await(func(ctx context.Context) error {
			list, err := browse(ctx, a.c, g.store)
			lists[g.store] = slices.DeleteFunc(slices.Clone(list), func(m stored) bool { return m.key == last })
			if found := len(list) - len(lists[g.store]); err == nil && found != len(n.ledgers) {
				return fmt.Errorf("it has %d of the %d last messages", found, len(n.ledgers))
			}
			return err
		}); err != nil {
			a.violate(crossesOnce, "store %s: %v", g.store, err)
			a.err = err
		}
	}
	return lists
}

// judge compares the messages of the stores with the ledgers, and with each other.
//
// A backup captures each cluster at its own moment. So a restored destination may have later messages than its source.
func (n *network) judge(a *audit, lists map[string][]stored) {
	for _, g := range n.ledgers {
		own := slices.DeleteFunc(slices.Clone(lists[g.store]), func(m stored) bool {
			return slices.ContainsFunc(n.ledgers, func(other *ledger) bool { return other != g && other.store == keyOf(m.body) })
		})
		has := bodies(a.compare(g, own), crosses)
		if !a.restored {
			n.sent[g.store] = has
		}
		for _, to := range n.ledgers {
			got, want := bodies(lists[to.store], from(g.store)), n.sent[g.store]
			if to == g {
				continue
			}
			if a.restored {
				want = want[:min(len(want), max(len(has), len(got)))]
			}
			if text := difference(got, want); text != "" {
				a.violate(crossesOnce, "of %s, store %s has %s", g.store, to.store, text)
			}
		}
	}
}
