package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/message"
)

// unconfirmed has AMQP workers with default settings. Each receives a job, publishes its result without confirms, and acknowledges the job on the
// same channel. So a job must have its result, or still be in its queue. It may have several results. A third worker takes the other shapes in turn.
var unconfirmed = workload{
	name:   "unconfirmed",
	stores: overAMQP.stores,
	start: func(r *run) checks {
		b := choreBook{r.ledger("amqp (chores)")}
		if err := r.await(func(ctx context.Context) error { return r.undisturbed(ctx, r.fleet.Nodes[0], declareChores) }); err != nil {
			r.violate(clientsContinue, "the queues of the workers without confirms are not declared: %v", err)
		}
		r.sources("unconfirmed-publisher", 1, atDoors(b.order))
		for i := range 2 {
			r.sinks(fmt.Sprint("unconfirmed-worker", i+1), 1, atDoors(b.work))
		}
		r.sinks("unconfirmed-shapes", 1, atDoors(b.workInAnyShape))
		return checks{drained: choresDrained, audit: b.audit}
	},
}

const (
	choreQueue  = "chores"
	resultQueue = "results"
	// boundedQueue never reaches its limit. But a queue that may refuse gets its messages in another way.
	boundedQueue = "bounded-results"
)

// choreBook has the jobs. The body of a job begins with the queue for its result, and the result has the same body.
type choreBook struct{ jobs *ledger }

func declareChores(v *visit) (err error) {
	for name, args := range map[string]amqp.Table{choreQueue: nil, resultQueue: nil, boundedQueue: {"x-max-length": 1 << 30, "x-overflow": "reject-publish"}} {
		err = errors.Join(err, failure(v.QueueDeclare(name, true, false, false, false, args)))
	}
	return err
}

// order publishes jobs with confirms.
func (b choreBook) order(l *life, v *visit) error {
	err := v.Confirm(false)
	for n := 0; err == nil && n < visitSteps && l.every(300*time.Millisecond); n++ {
		var posts []post
		for _, queue := range []string{boundedQueue, resultQueue, resultQueue, resultQueue} {
			posts = append(posts, post{"", choreQueue, string(b.jobs.begin(l, queue).Body)})
		}
		err = v.confirm(func(p post) {
			_ = b.jobs.end(&message.Message{Body: []byte(p.body)}, 0, nil) // returns nil
			l.step()
		}, posts...)
	}
	return err
}

// work ends in good order, or hangs up right after an acknowledgement.
func (b choreBook) work(l *life, v *visit) error {
	err := v.consume(choreQueue, 8, 1+l.rng.IntN(4*visitSteps), func(d amqp.Delivery) error {
		b.jobs.saw(0, d.Body)
		if _, err := v.send(post{"", firstWord(string(d.Body)), string(d.Body)}); err != nil {
			return err
		}
		l.step()
		return d.Ack(l.rng.IntN(4) == 0)
	})
	if err == nil && l.rng.IntN(3) == 0 {
		v.hangUp()
	}
	return err
}

// workInAnyShape publishes on a second channel, with confirms on either channel, or in transactions. It ends as work does.
func (b choreBook) workInAnyShape(l *life, v *visit) (err error) {
	apart, mode, out := l.rng.IntN(2) == 0, l.rng.IntN(3), *v
	confirms, commits := mode == 1, mode == 2 && !apart
	if apart {
		out.Channel, err = v.conn.Channel()
	}
	if err == nil && confirms {
		err = out.Confirm(false)
	}
	if err == nil && commits {
		err = v.Tx()
	}
	if err != nil {
		return err
	}
	err = v.consume(choreQueue, 8, 1+l.rng.IntN(4*visitSteps), func(d amqp.Delivery) (err error) {
		b.jobs.saw(0, d.Body)
		result := post{"", firstWord(string(d.Body)), string(d.Body)}
		if confirms {
			err = out.confirm(func(post) {}, result)
		} else {
			_, err = out.send(result)
		}
		if err != nil {
			return err
		}
		l.step()
		err = d.Ack(false)
		if err == nil && commits {
			err = v.TxCommit()
		}
		return err
	})
	if err == nil && l.rng.IntN(3) == 0 {
		v.hangUp()
	}
	return err
}

// durableOfQueue returns the durable of a queue of the virtual host /. It is the zero value if the queue has never had a message.
func durableOfQueue(ctx context.Context, c *client.Client, queue string) (client.DurableInfo, error) {
	for d, err := range c.Admin().Durables(ctx, virtualStore, queue) {
		if err != nil || queuename.Of(queue)(d.Name) && d.Matched > 0 { // a declaration without an answer may leave an empty one for a while
			return d, err
		}
	}
	return client.DurableInfo{}, nil
}

func choresDrained(ctx context.Context, c *client.Client) error {
	d, err := durableOfQueue(ctx, c, choreQueue)
	if err == nil && d.Pending > 0 {
		return fmt.Errorf("queue %s has %d jobs", choreQueue, d.Pending)
	}
	return err
}

// audit reads the jobs before the results, so a late acknowledgement cannot hide a job.
func (b choreBook) audit(a *audit) {
	read := func(queue string) []stored {
		d, err := durableOfQueue(a.ctx, a.c, queue)
		a.err = cmp.Or(a.err, err)
		if d.Name == "" {
			return nil
		}
		return a.browse(virtualStore, client.OfDurable(d.Name))
	}
	queued := read(choreQueue)
	b.judge(a, queued, slices.Concat(read(resultQueue), read(boundedQueue)))
}

func (b choreBook) judge(a *audit, queued, results []stored) {
	found := copiesIn(slices.Concat(queued, results))
	for body := range found {
		b.jobs.saw(0, []byte(body))
	}
	if text := lacking(b.jobs.confirmed(a.before), func(w write) bool { return found[w.body] > 0 }); text != "" {
		a.violate(noLoss, "of the jobs for workers without confirms, neither done nor queued are %s", text)
	} else if len(results) == 0 && !a.restored {
		a.violate(judged, "the workload unconfirmed has judged no result")
	}
}

func TestChecksOfUnconfirmed(t *testing.T) {
	// finds confirms the jobs a and b, and finds those with these names.
	finds := func(queued, done string) func(*scene) {
		return func(s *scene) {
			bodies := map[string]string{}
			for _, name := range []string{"a", "b"} {
				m := s.g.begin(s.life, name)
				_ = s.g.end(m, 0, nil) // returns nil
				bodies[name] = string(m.Body)
			}
			list := func(names string) (list []stored) {
				for name := range strings.FieldsSeq(names) {
					list = append(list, stored{body: cmp.Or(bodies[name], name)})
				}
				return list
			}
			choreBook{s.g}.judge(&audit{run: s.run, before: time.Now().Add(time.Second)}, list(queued), list(done))
		}
	}
	playScenes(t, []script{
		{"one job is done, and one is queued", "", finds("b", "a")},
		{"jobs are repeated", "", finds("b", "a a b")},
		{"an acknowledgement has passed its result", noLoss, finds("", "a")},
		{"a result has no job", notInvented, finds("", "a b c")},
		{"no job is done", judged, finds("a b", "")},
	})
}
