package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// history replays and rewinds a store with retention. Neither leaves a gap, and the store keeps the newest
// messages.
var history = workload{
	name:   "history",
	stores: []store{{name: "history", keys: fmt.Sprintf("retention: {messages: %d}, durables: [{name: rewound, type: standard, prefetch: 16}]", retained)}},
	start: func(r *run) checks {
		g := r.ledger("history")
		r.sources("history-publisher", 1, g.publisher(70*time.Millisecond, func(l *life) *message.Message { return g.begin(l, "event") }))
		r.sinks("history-replayer", 1, func(l *life) error {
			return reread(l, g, func(from message.ID) (*client.Subscription, error) {
				l.writes++
				return l.c.Subscribe(l.ctx, "history", client.Durable(fmt.Sprintf("%s.%d", l.name, l.writes)), client.FromID(from), client.Prefetch(16))
			}, (*client.Subscription).Unsubscribe)
		})
		r.sinks("history-rewinder", 1, func(l *life) error {
			return reread(l, g, func(from message.ID) (*client.Subscription, error) {
				ctx, cancel := context.WithTimeout(l.ctx, 10*time.Second)
				defer cancel()
				if _, err := l.c.Admin().RewindDurable(ctx, "history", "rewound", client.FromID(from)); err != nil {
					return nil, err
				}
				return l.c.Subscribe(l.ctx, "history", client.Durable("rewound"))
			}, (*client.Subscription).Close)
		})
		return checks{audit: func(a *audit) {
			list, has := a.browse("history"), map[string]bool{}
			for _, m := range list {
				g.saw(m.id, []byte(m.body))
				has[m.body] = true
			}
			mayBeGone := func(w write) bool { return len(list) >= retained-10 && w.id < list[0].id } // the store drops whole batches
			if text := lacking(g.confirmed(a.before), func(w write) bool { return has[w.body] || mayBeGone(w) }); text != "" {
				a.violate(noLoss, "store history retains %d messages, and lacks %s", len(list), text)
			}
		}}
	},
}

const retained = 500

// reread subscribes again and again from a recent message on, and waits for those that were confirmed.
func reread(l *life, g *ledger, from func(message.ID) (*client.Subscription, error), end func(*client.Subscription, context.Context) error) error {
	const overtaking = 100 // far more than prefetch: so many newer messages show that an older one does not come
	for l.every(700 * time.Millisecond) {
		confirmed := slices.DeleteFunc(g.confirmed(time.Now()), func(w write) bool { return w.id == 0 })
		recent, missing := confirmed[max(0, len(confirmed)-1-l.rng.IntN(30)):], map[message.ID]bool{}
		if len(recent) == 0 {
			continue
		}
		for _, w := range recent {
			missing[w.id] = true
		}
		s, err := from(recent[0].id)
		if errors.Is(err, client.ErrCompacted) && len(g.confirmed(time.Now()))-len(confirmed) >= retained/2 {
			continue // the call took so long that the retention has dropped its start
		}
		for newer := map[message.ID]bool{}; err == nil && len(missing) > 0 && len(newer) < overtaking; {
			var d client.Delivery
			if d, err = s.Receive(l.ctx); err == nil {
				g.saw(d.ID(), d.Body())
				if delete(missing, d.ID()); d.ID() > recent[len(recent)-1].id {
					newer[d.ID()] = true
				}
				err = except(d.Ack(), unsettled...)
			}
		}
		if err != nil {
			return except(err, client.ErrForceClosed) // the stream of a dead predecessor may arrive late
		}
		if len(missing) == 0 {
			l.step()
		} else if len(g.confirmed(time.Now()))-len(confirmed) < retained/2 {
			l.violate(noGaps, "%s begins at %v, and does not get %v", l.name, recent[0].id, slices.Sorted(maps.Keys(missing)))
		}
		if err := end(s, l.ctx); err != nil {
			return err
		}
	}
	return nil
}
