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
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// parked has dead letters with full targets. The messages of two queues expire into an exchange with three queues: one is always full, a worker
// empties the second, and the third has no limit. One of the two has at-least-once, and a route that comes and goes.
// Each target must get each letter exactly once, or have it in a dead-letter buffer. All three must have the same order.
var parked = workload{
	name:   "parked",
	stores: overAMQP.stores,
	start: func(r *run) checks {
		b := parkBook{r.ledger("amqp (parked)")}
		if err := r.await(func(ctx context.Context) error { return r.undisturbed(ctx, r.fleet.Nodes[0], declareParking) }); err != nil {
			r.violate(clientsContinue, "the queues of the parked letters are not declared: %v", err)
		}
		r.sources("parked-publisher", 1, atDoors(b.publish))
		r.sinks("parked-worker", 1, atDoors(unpark))
		return checks{drained: parkingDrained, audit: b.audit}
	},
}

// The exchanges and queues of the workload.
const (
	parking, parkingRamp          = "parking", "parking-ramp"
	parkPlain, parkKept           = "park-plain", "park-kept"
	parkFull, parkTight, parkOpen = "park-full", "park-tight", "park-open"
	parkDone                      = "park-done" // the worker moves the letters of parkTight here
)

// parkedLetters matches a finding about the letters that this workload leaves waiting.
// On a busy machine, the worker of parkTight falls behind. The checks of progress and of the drain cover that queue.
const parkedLetters = `virtual host /: queue "park-\w+" has \S+ dead letters? (waiting for queue "park-(full|tight)"|without a route);`

type parkBook struct{ letters *ledger }

func declareParking(v *visit) (err error) {
	limit := amqp.Table{"x-max-length": 4, "x-overflow": "reject-publish"}
	for name, args := range map[string]amqp.Table{
		parkPlain: {"x-message-ttl": 200, "x-dead-letter-exchange": parking},
		parkKept:  {"x-message-ttl": 200, "x-dead-letter-exchange": parkingRamp, "x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once"},
		parkFull:  limit, parkTight: limit, parkOpen: nil, parkDone: nil,
	} {
		err = errors.Join(err, failure(v.QueueDeclare(name, true, false, false, false, args)))
	}
	for _, name := range []string{parking, parkingRamp} {
		err = errors.Join(err, v.ExchangeDeclare(name, "fanout", true, false, false, false, nil))
	}
	for _, name := range []string{parkFull, parkTight, parkOpen} {
		err = errors.Join(err, v.QueueBind(name, "", parking, false, nil))
	}
	return err
}

// publish publishes bursts that overfill parkTight, and opens or closes the route of parkKept.
func (b parkBook) publish(l *life, v *visit) error {
	err := v.Confirm(false)
	for n := 0; err == nil && n < visitSteps && l.every(time.Second); n++ {
		var posts []post
		for _, queue := range slices.Repeat([]string{parkPlain, parkKept}, 3) {
			posts = append(posts, post{"", queue, string(b.letters.begin(l, queue).Body)})
		}
		err = v.confirm(func(p post) {
			_ = b.letters.end(&message.Message{Body: []byte(p.body)}, 0, nil) // returns nil
			l.step()
		}, posts...)
		change := v.ExchangeBind
		if l.rng.IntN(2) == 0 {
			change = v.ExchangeUnbind
		}
		err = cmp.Or(err, change(parking, "", parkingRamp, false, nil))
	}
	return err
}

func unpark(l *life, v *visit) error {
	if err := v.Tx(); err != nil {
		return err
	}
	return v.consume(parkTight, 2, 4*visitSteps, func(d amqp.Delivery) error {
		if _, err := v.send(post{"", parkDone, string(d.Body)}); err != nil {
			return err
		}
		if err := d.Ack(false); err != nil {
			return err
		}
		l.step()
		return v.TxCommit()
	})
}

// parkPlaces returns the durables of the workload that have messages, by queue. The dead-letter buffers for a queue have its name after "for ".
// The text changes whenever one of them does.
func parkPlaces(ctx context.Context, c *client.Client) (durables map[string][]string, text string, _ error) {
	durables = map[string][]string{}
	for d, err := range c.Admin().Durables(ctx, virtualStore, "") {
		if err != nil {
			return nil, "", err
		}
		place, _ := queuename.Split(d.Name)
		if x, ok := deadletter.Parse(d.Name); ok {
			place = "for " + x.To
		}
		if d.Pending > 0 && strings.Contains(d.Name, "park-") {
			durables[place] = append(durables[place], d.Name)
			text += fmt.Sprintln(d.Name, d.Matched, d.Pending)
		}
	}
	if len(durables[parkPlain])+len(durables[parkKept]) > 0 {
		return nil, "", fmt.Errorf("messages have not expired: %s", text)
	}
	if d, err := c.Admin().Durable(ctx, lettersStore, realm.LettersDurable); err != nil || d.Pending > 0 {
		return nil, "", errors.Join(err, fmt.Errorf("the dead letters are %+v", d))
	}
	return durables, text, nil
}

func parkingDrained(ctx context.Context, c *client.Client) error {
	durables, text, err := parkPlaces(ctx, c)
	if len(durables[parkTight])+len(durables["for "+parkTight])+len(durables["for "+parkOpen]) > 0 {
		return fmt.Errorf("letters wait for a queue with room: %s", text)
	}
	return err
}

// audit reads all places until no letter has moved meanwhile.
func (b parkBook) audit(a *audit) {
	var found map[string][]stored
	err := a.await(func(ctx context.Context) error {
		durables, before, err := parkPlaces(ctx, a.c)
		found = map[string][]stored{}
		for place, names := range durables {
			for _, name := range names {
				list, failed := browse(ctx, a.c, virtualStore, client.OfDurable(name))
				found[place], err = append(found[place], list...), cmp.Or(err, failed)
			}
			slices.SortFunc(found[place], func(x, y stored) int { return cmp.Compare(x.id, y.id) })
		}
		_, after, failed := parkPlaces(ctx, a.c)
		if before != after {
			failed = cmp.Or(failed, fmt.Errorf("letters still move: %s", after))
		}
		return cmp.Or(err, failed)
	})
	if err != nil {
		a.violate(drains, "%v", err)
		return
	}
	b.judge(a, found)
}

func (b parkBook) judge(a *audit, found map[string][]stored) {
	line := func(queue string) []stored { return slices.Concat(found[queue], found["for "+queue]) }
	for queue, list := range map[string][]stored{parkOpen: line(parkOpen), parkFull: line(parkFull), parkTight: slices.Concat(found[parkDone], line(parkTight))} {
		copies := copiesIn(slices.Concat(list, found["for "]))
		for body, n := range copies {
			b.letters.saw(0, []byte(body))
			if n > 1 {
				a.violate(exactlyOnce, "queue %s gets the letter %q %d times", queue, body, n)
				return
			}
		}
		if text := lacking(b.letters.confirmed(a.before), func(w write) bool { return copies[w.body] > 0 }); text != "" {
			a.violate(noLoss, "queue %s and its dead-letter buffers lack %s", queue, text)
			return
		}
	}
	every := func(string) bool { return true }
	order := bodies(line(parkOpen), every)
	waiting := bodies(found["for "+parkTight], every) // the worker may change the order of the others
	if text := cmp.Or(difference(bodies(line(parkFull), every), order), difference(waiting, order[max(0, len(order)-len(waiting)):])); text != "" {
		a.violate(publisherOrder, "compared with queue %s, a full queue gets %s", parkOpen, text)
	} else if !a.restored && (len(found["for "+parkFull]) == 0 || len(found[parkDone]) == 0) {
		a.violate(judged, "the workload parked has judged no waiting letter")
	}
}

func TestChecksOfParked(t *testing.T) {
	// finds confirms the letters a, b and c. Of these, c has no route.
	finds := func(full, waiting, done string) func(*scene) {
		return func(s *scene) {
			sent, found := map[string]string{}, map[string][]stored{}
			for _, name := range []string{"a", "b", "c"} {
				m := s.g.begin(s.life, name)
				_ = s.g.end(m, 0, nil) // returns nil
				sent[name] = string(m.Body)
			}
			for place, names := range map[string]string{parkOpen: "a b", "for ": "c", parkFull: full, "for " + parkFull: waiting, parkDone: done} {
				for name := range strings.FieldsSeq(names) {
					found[place] = append(found[place], stored{body: sent[name]})
				}
			}
			parkBook{s.g}.judge(&audit{run: s.run, before: time.Now().Add(time.Second)}, found)
		}
	}
	playScenes(t, []script{
		{"one letter waits", "", finds("a", "b", "b a")},
		{"a target misses a letter", noLoss, finds("a", "b", "a")},
		{"a letter has moved, and still waits", exactlyOnce, finds("a", "a b", "a b")},
		{"a letter has passed another", publisherOrder, finds("b", "a", "a b")},
		{"no letter waits", judged, finds("a b", "", "a b")},
	})
}
