package chaos

import (
	"context"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// requests asks repliers. A reply belongs to its request, and a refused request is never served. A request
// that is repeated under its key reaches the repliers under one id.
var requests = workload{
	name:   "requests",
	stores: []store{{name: "requests", mayLimit: true, keys: "durables: [{name: repliers, type: shared, prefetch: 4}]"}},
	drains: []string{"requests/repliers"},
	start: func(r *run) checks {
		g := r.ledger("requests")
		r.sources("requests-asker", 2, func(l *life) error {
			for l.every(250 * time.Millisecond) {
				ctx, cancel := context.WithTimeout(l.ctx, 5*time.Second)
				m := g.begin(l, "question")
				reply, err := l.c.Request(ctx, "requests", m)
				cancel()
				if g.end(m, 0, err) != nil {
					l.judge(err)
					continue
				}
				judgeReply(l, m, reply)
			}
			return nil
		})
		r.sources("requests-repeater", 1, func(l *life) error {
			for l.every(250 * time.Millisecond) {
				askTwice(l, g)
			}
			return nil
		})
		r.sinks("requests-replier", 2, func(l *life) error {
			s, err := l.c.Subscribe(l.ctx, "requests", client.Durable("repliers"))
			for err == nil {
				var d client.Delivery
				if d, err = s.Receive(l.ctx); err != nil {
					break
				}
				g.saw(d.ID(), d.Body())
				answer := "answer to " + string(d.Body())
				if l.breaks(replyMatches) {
					answer = "answer to another question"
				}
				if _, err = d.Reply(l.ctx, &message.Message{Body: []byte(answer)}); err == nil {
					l.step()
					err = except(d.Ack(), unsettled...)
				}
			}
			return err
		})
		return checks{}
	},
}

// askTwice sends a request under a key, gives up soon, and repeats it. Without a reply, the ledger keeps the outcome as unknown.
func askTwice(l *life, g *ledger) {
	m := g.begin(l, "question")
	ask := func(patience time.Duration) bool {
		ctx, cancel := context.WithTimeout(l.ctx, patience)
		defer cancel()
		reply, err := l.c.RequestOnce(ctx, string(m.Body), g.store, m)
		if err == nil {
			_ = g.end(m, 0, nil) // returns nil
			judgeReply(l, m, reply)
		} else if !temporary(err) {
			l.judge(err)
		}
		return err == nil
	}
	if ask(time.Duration(l.rng.Int64N(int64(5 * time.Millisecond)))) {
		ask(100 * time.Millisecond) // no second reply comes
	} else if ask(2 * time.Second) {
		l.count("replies to a repeat")
	}
}

func judgeReply(l *life, question *message.Message, reply message.Message) {
	if l.step(); string(reply.Body) != "answer to "+string(question.Body) {
		l.violate(replyMatches, "%q gets the reply %q", question.Body, reply.Body)
	}
}
