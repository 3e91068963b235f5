package chaos

import (
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
)

// purged deletes single messages of a durable, which its worker holds or keeps giving back. A message that
// was deleted does not return. The durable delivers all others, and the archive keeps every one.
var purged = workload{
	name:   "purged",
	stores: []store{{name: "purged", mayLimit: true, keys: `durables: [` + archive + `, {name: work, type: shared}]`}},
	drains: []string{"purged/work"}, // only the operator removes the bad messages
	start: func(r *run) checks {
		g := r.ledger("purged")
		done, deleted := guard(map[string]bool{}), guard(map[message.ID]time.Time{})
		r.sources("purged-publisher", 1, g.publisher(150*time.Millisecond, func(l *life) *message.Message {
			return g.begin(l, pick(l.rng, []string{"good", "good", "bad"}))
		}))
		r.sinks("purged-worker", 1, func(l *life) error { return avoidBad(l, g, done) })
		r.sinks("purged-operator", 1, func(l *life) (err error) {
			for err == nil && l.every(300*time.Millisecond) {
				err = purgeBad(l, g, deleted)
			}
			return err
		})
		return checks{
			audit: func(a *audit) {
				a.archive(g)
				for _, m := range a.browse("purged", client.OfDurable("work")) {
					if at := deletedAt(deleted, m.id); !at.IsZero() && at.Before(a.before) {
						a.violate(purgeIsFinal, "durable work of store purged has %v, which was deleted at %s", m.id, at.Format("15:04:05.000"))
					}
				}
			},
			final: func() {
				done.with(func(done map[string]bool) {
					if text := lacking(g.confirmed(time.Now()), func(w write) bool { return done[w.body] || isBad(w.body) }); text != "" {
						r.violate(noLoss, "durable work of store purged has not delivered %s", text)
					}
				})
			},
		}
	},
}

func isBad(body string) bool { return strings.HasPrefix(body, "bad") }

func deletedAt(deleted *guarded[map[message.ID]time.Time], id message.ID) (at time.Time) {
	deleted.with(func(all map[message.ID]time.Time) { at = all[id] })
	return at
}

// avoidBad acknowledges good messages. It delays bad ones, or holds them for a moment and gives them back.
func avoidBad(l *life, g *ledger, done *guarded[map[string]bool]) error {
	s, err := l.c.Subscribe(l.ctx, "purged", client.Durable("work"))
	for err == nil {
		var d client.Delivery
		if d, err = s.Receive(l.ctx); err != nil {
			break
		}
		l.step()
		g.saw(d.ID(), d.Body())
		if body := string(d.Body()); !isBad(body) {
			done.with(func(done map[string]bool) { done[body] = true })
			err = d.Ack()
		} else if l.rng.IntN(2) == 0 {
			err = d.NackAfter(time.Second)
		} else if l.every(50 * time.Millisecond) {
			err = d.Nack()
		}
		err = except(err, unsettled...)
	}
	return err
}

// purgeBad browses the durable, and deletes the bad messages that it sees.
func purgeBad(l *life, g *ledger, deleted *guarded[map[message.ID]time.Time]) error {
	options := []client.BrowseOption{client.OfDurable("work"), client.Limit(admin.MaxPurged)}
	if l.rng.IntN(2) == 0 {
		options = append(options, client.Free())
	}
	var which admin.Selection
	for m, err := range l.c.Browse(l.ctx, "purged", options...) {
		if err != nil {
			return except(err, client.ErrEpochChanged)
		}
		g.saw(m.ID(), m.Body())
		if at := deletedAt(deleted, m.ID()); !at.IsZero() {
			l.violate(purgeIsFinal, "%s sees %v, which was deleted at %s", l.name, m.ID(), at.Format("15:04:05.000"))
		}
		if isBad(string(m.Body())) {
			which.IDs, which.Lineage = append(which.IDs, m.ID()), m.Version().Lineage
		}
	}
	if len(which.IDs) > 0 {
		if _, err := admin.New(l.c).PurgeMessages(l.ctx, "purged", "work", which); err != nil {
			return except(err, client.ErrEpochChanged)
		}
		l.count("purges")
		deleted.with(func(all map[message.ID]time.Time) {
			for _, id := range which.IDs {
				all[id] = time.Now()
			}
		})
	}
	l.step()
	return nil
}
