package chaos

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/message"
)

func TestChecksOfAMQP(t *testing.T) {
	// plays lets steps happen around one message, and finds it in these queues. Each copy in one queue has an id of its own.
	plays := func(steps string, found ...string) func(*scene) {
		return func(s *scene) {
			b, queues := newDoorBook(s.run), map[string][]stored{}
			var p post
			for step := range strings.FieldsSeq(steps) {
				sleep(s.ctx, time.Second)
				switch step {
				case "bind", "unbind":
					_ = b.change("key", step == "bind", func() error { return nil }) // returns nil
				case "unanswered":
					_ = b.change("key", false, func() error { return errors.New("no answer") }) // returns that
				case "publish":
					p = b.routed(s.life, "key")
				case "confirm":
					b.confirmed(p)
				case "ack":
					b.acked.value[p.body] = true
				case "rollback":
					p.body = "rolled back"
				default:
					p = b.job(s.life, "work", step)
				}
			}
			for _, name := range found {
				queues[name] = append(queues[name], stored{id: message.ID(1 + len(queues[name])), body: p.body})
			}
			a := &audit{run: s.run, before: time.Now().Add(time.Second)}
			b.judgeRoutes(a, queues)
			b.judgeJobs(a, queues)
		}
	}
	playScenes(t, []script{
		{"a binding routes", "", plays("bind publish confirm unbind", "all", "plain", "flips")},
		{"a new binding does not route", routeIsCurrent, plays("bind publish confirm unbind", "all", "plain")},
		{"a binding has ended", "", plays("bind unbind publish confirm bind", "all", "plain")},
		{"an old binding routes", routeIsCurrent, plays("bind unbind publish confirm bind", "all", "plain", "flips")},
		{"an old binding routes without a confirmation", routeIsCurrent, plays("bind unbind publish", "all", "plain", "flips")},
		{"a change overtakes a publish", "", plays("bind publish unbind confirm", "all", "plain")},
		{"a publish without a confirmation may be late", "", plays("bind publish unbind", "all", "plain")},
		{"a change has no answer", "", plays("bind unanswered publish confirm", "all", "plain")},
		{"a confirmed message is lost", noLoss, plays("publish confirm")},
		{"another message is lost", "", plays("publish")},
		{"a message is stored twice", storedOnce, plays("publish confirm", "all", "all", "plain")},
		{"a message reaches only one queue", allOrNothing, plays("publish", "flips")},
		{"a message is acknowledged", "", plays("publish confirm ack", "all")},
		{"a message leaves without an acknowledgement", noLoss, plays("publish confirm", "all")},
		{"a job has moved", "", plays("move confirm", "left", "right")},
		{"a job is lost", noLoss, plays("move confirm")},
		{"half a transaction", allOrNothing, plays("pair", "left")},
		{"a transaction without its acknowledgement", exactlyOnce, plays("move confirm", "work", "left", "right")},
		{"a job moves twice", exactlyOnce, plays("move confirm", "left", "right", "left", "right")},
		{"a rollback publishes", notInvented, plays("rollback", "left", "right")},
		{"a dead letter", "", plays("rejected confirm", "dead")},
		{"two dead letters", exactlyOnce, plays("expired confirm", "dead", "dead")},
		{"a job dies without a reason", exactlyOnce, plays("move confirm", "dead")},
		{"the run has judged nothing", judged, func(s *scene) { newDoorBook(s.run).final() }},
	})
}
