package chaos

import (
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// steps keeps a store full. Workers replace each message by its next step, in one transaction, so they
// need only the room that they free. Each job ends exactly once.
var steps = workload{
	name: "steps",
	stores: []store{
		{name: "steps", keys: "message_limit: 4, durables: [{name: work, type: shared, prefetch: 1}]"},
		{name: "steps-done", keys: "durables: [" + archive + "]"},
	},
	drains: []string{"steps/work"},
	start: func(r *run) checks {
		g := r.ledger("steps")
		r.sources("steps-publisher", 1, g.publisher(50*time.Millisecond, func(l *life) *message.Message { return g.begin(l, "job") }))
		r.sinks("steps-worker", 2, func(l *life) error {
			s, err := l.c.Subscribe(l.ctx, "steps", client.Durable("work"))
			for err == nil && l.every(200*time.Millisecond) {
				var d client.Delivery
				if d, err = s.Receive(l.ctx); err != nil {
					break
				}
				next := pick(l.rng, []string{"steps", "steps-done"})
				if _, err = l.c.Tx().Publish(next, &message.Message{Body: d.Body()}).Ack(d).Commit(l.ctx); err == nil {
					l.step()
				} else {
					_ = d.Nack() // it fails if the message has gone back already
				}
				err = except(err, unsettled...)
			}
			return err
		})
		return checks{audit: func(a *audit) {
			count := map[string]int{}
			for _, m := range append(a.browse("steps"), a.browse("steps-done")...) {
				g.saw(0, []byte(m.body))
				if count[m.body]++; count[m.body] == 2 {
					a.violate(exactlyOnce, "the steps have %q twice", m.body)
				}
			}
			if text := lacking(g.confirmed(a.before), func(w write) bool { return count[w.body] > 0 }); text != "" {
				a.violate(noLoss, "the steps lack %s", text)
			}
		}}
	},
}
