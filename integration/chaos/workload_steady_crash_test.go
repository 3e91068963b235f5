package chaos

import (
	"cmp"
	"fmt"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// startFragile starts workers that crash at a poison message, while others wait in their queues. Only
// poison messages become dead letters.
func startFragile(r *run) checks {
	g := r.ledger("fragile")
	r.sources("fragile-publisher", 1, func(l *life) error {
		p, err := l.c.Publisher(l.ctx, "fragile")
		for n := 0; err == nil && l.every(250*time.Millisecond); n++ {
			kinds := []string{"harmless"}
			if n%20 == 2 {
				kinds = []string{"poison", "harmless", "harmless", "harmless"}
			}
			for _, kind := range kinds {
				err = cmp.Or(err, g.publish(l, p, g.begin(l, fmt.Sprint(kind, " ", time.Now().UnixNano()))))
			}
		}
		return err
	})
	r.rivals("fragile-worker", 1, func(l *life) error {
		s, err := l.c.Subscribe(l.ctx, "fragile", client.Durable("work"))
		for err == nil {
			var d client.Delivery
			if d, err = s.Receive(l.ctx); err != nil {
				break
			}
			g.saw(d.ID(), d.Body())
			l.step()
			switch {
			case keyOf(string(d.Body())) == "poison":
				sleep(l.ctx, 100*time.Millisecond) // the queue fills
				l.end()
				l.wire.cut()
			case l.breaks(onlyPoisonDies):
				err = d.Reject("by mistake")
			default:
				err = d.AckSync(l.ctx)
			}
			err = cmp.Or(l.ctx.Err(), except(err, unsettled...))
		}
		return err
	})
	return checks{audit: func(a *audit) {
		if a.restored {
			return
		}
		for letter, err := range a.c.Browse(a.ctx, "fragile-dead") {
			var m message.Message
			if err == nil {
				m, err = letter.Message()
			}
			if a.err = cmp.Or(a.err, err); err != nil {
				return
			}
			sent := sentAt(string(m.Body))
			o := occasion{span: span{sent, stampedAt(sent, letter.Stamp())}, of: onlyPoisonDies, unless: unhealthy | timeStood | clocksWrong, who: []string{"fragile-worker-"}}
			if keyOf(string(m.Body)) != "poison" {
				o.breach = fmt.Sprintf("%q is a dead letter", m.Body)
			}
			a.docket.record(o)
		}
	}}
}
