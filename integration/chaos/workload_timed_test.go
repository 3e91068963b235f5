package chaos

import (
	"fmt"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// timed publishes messages with delivery times, delays and times to live. None comes early.
// Long-lived messages do not expire, and expired ones leave a
// durable without subscribers.
var timed = workload{
	name:   "timed",
	stores: []store{{name: "timed", mayLimit: true, keys: `durables: [{name: due, type: shared}, {name: unused, type: standard, matcher: '{"kind":"short"}'}]`}},
	drains: []string{"timed/due", "timed/unused"},
	start: func(r *run) checks {
		g, got := r.ledger("timed"), guard(map[string]bool{})
		r.sources("timed-publisher", 1, g.publisher(150*time.Millisecond, func(l *life) *message.Message {
			kind, wait := pick(l.rng, []string{"at", "after", "short"}), time.Duration(l.rng.Int64N(int64(2*time.Second)))
			early := l.breaks(notEarly)
			if early {
				kind, wait = "at", time.Hour
			} else if kind == "short" {
				wait = 0
			}
			due := time.Now().Add(wait)
			m := g.begin(l, fmt.Sprint(kind, " ", due.UnixNano())).SetString("kind", kind)
			switch {
			case early:
			case kind == "after":
				m.DeliverAfter, m.TTL = wait, 24*time.Hour
			case kind == "at":
				m.DeliverAt, m.TTL = due, 2*year // the clocks of the servers may be a year behind, and a message must outlive its delay
			default:
				m.TTL = shortLife
			}
			return m
		}))
		r.sinks("timed-subscriber", 1, func(l *life) error {
			s, err := l.c.Subscribe(l.ctx, "timed", client.Durable("due"))
			for err == nil {
				var d client.Delivery
				if d, err = s.Receive(l.ctx); err == nil {
					g.saw(d.ID(), d.Body())
					got.with(func(got map[string]bool) { got[string(d.Body())] = true })
					checkTimes(l, g, d)
					l.step()
					err = except(d.Ack(), unsettled...)
				}
			}
			return err
		})
		return checks{final: func() {
			if text := lacking(g.confirmed(time.Now()), func(w write) bool { return got.value[w.body] || keyOf(w.body) == "short" }); text != "" {
				r.violate(noLoss, "durable due of store timed has not delivered %s", text)
			}
		}}
	},
}

const (
	shortLife = 200 * time.Millisecond
	// unsure is the error of the cluster's time, which is the median of clocks that the servers have sent each other.
	unsure = 100 * time.Millisecond
)

func checkTimes(l *life, g *ledger, d client.Delivery) {
	var kind string
	var nanos int64
	if _, err := fmt.Sscan(string(d.Body()), &kind, &nanos); err != nil {
		return // the ledger has reported it
	}
	due := time.Unix(0, nanos)
	sent := due.Add(-3 * time.Second) // or later
	switch early := time.Until(due) - unsure; {
	case kind == "after":
		l.expect(early <= 0, delayInFull, noExcuse, sent, "gets %v, %v early", d.ID(), time.Until(due))
	case kind == "at" && early > 0:
		l.expect(false, notEarly, clocksWrong, sent, "gets %v, %v before its delivery time", d.ID(), time.Until(due))
	}
}
