package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// policies has operators who keep changing the limits and the dead letter queue of some queues. A program declares these without arguments,
// publishes, and rejects. Each policy has a dead letter exchange, so each confirmed message is in one queue, once.
var policies = workload{
	name:   "policies",
	stores: overAMQP.stores,
	start: func(r *run) checks {
		b := ruledBook{r.ledger("amqp (policies)")}
		if err := r.await(func(ctx context.Context) error { return r.undisturbed(ctx, r.fleet.Nodes[0], declareRuledTargets) }); err != nil {
			r.violate(clientsContinue, "the dead letter queues of the policies are not declared: %v", err)
		}
		r.sources("policies-program", 1, atDoors(b.work))
		r.sources("policies-operator", 2, changePolicies)
		return checks{audit: b.audit}
	},
}

const ruledPrefix = "ruled-"

var ruledTargets = []string{ruledPrefix + "dead-a", ruledPrefix + "dead-b"}

type ruledBook struct{ messages *ledger }

func declareRuledTargets(v *visit) (err error) {
	for _, name := range ruledTargets {
		err = errors.Join(err, failure(v.QueueDeclare(name, true, false, false, false, nil)))
	}
	return err
}

// ruling returns a policy with a dead letter queue and a limit.
func ruling(name string, priority int64, target string, limit int) amqptool.PolicyChange {
	return amqptool.PolicyChange{
		Name: name, Pattern: "^" + ruledPrefix + "work", Priority: priority,
		Definition: fmt.Appendf(nil, `{"dead-letter-exchange":"","dead-letter-routing-key":%q,"max-length":%d}`, target, limit),
	}
}

func changePolicies(l *life) error {
	for l.every(1500 * time.Millisecond) {
		change := ruling("higher", 1, pick(l.rng, ruledTargets), 1+l.rng.IntN(8))
		if l.rng.IntN(3) == 0 {
			change.Operator, change.Definition = true, fmt.Appendf(nil, `{"max-length":%d}`, 1+l.rng.IntN(8))
		}
		change.Delete = l.rng.IntN(3) == 0
		_, err := amqptool.ChangePolicy(l.ctx, l.c, realm.VirtualHost{Name: "/"}, change)
		if e, ok := errors.AsType[*client.Error](err); err != nil && (!ok || e.Reason != "NOT_FOUND") {
			return except(err, client.ErrEpochChanged)
		}
		l.count("amqp changes of policies")
		l.step()
	}
	return nil
}

// work first sets the lowest policy, which no operator deletes. So its queue has a dead letter exchange from its declaration on.
func (b ruledBook) work(l *life, v *visit) error {
	if _, err := amqptool.ChangePolicy(v.ctx, l.c, realm.VirtualHost{Name: "/"}, ruling("lowest", 0, ruledTargets[0], 20)); err != nil {
		return err
	}
	v.renew()
	queue := fmt.Sprint(ruledPrefix, "work", l.rng.IntN(8))
	err := errors.Join(v.Confirm(false), failure(v.QueueDeclare(queue, true, false, false, false, nil)))
	for n := 0; err == nil && n < visitSteps && l.every(300*time.Millisecond); n++ {
		err = v.confirm(func(p post) {
			_ = b.messages.end(&message.Message{Body: []byte(p.body)}, 0, nil) // returns nil
			l.step()
		}, post{"", queue, string(b.messages.begin(l, "ruled").Body)})
		if err == nil && n%3 == 0 {
			err = rejectFirst(v, queue)
		}
	}
	return err
}

func rejectFirst(v *visit, queue string) error {
	d, got, err := v.Get(queue, false)
	if err != nil || !got {
		return err
	}
	return d.Reject(false)
}

// audit reads in the direction in which messages move, so it misses none that moves meanwhile. Only the dead letter queues are final.
func (b ruledBook) audit(a *audit) {
	found, dead := map[string]bool{}, map[string]bool{}
	read := func(prefix string, visit func(body string)) {
		for d, err := range a.c.Admin().Durables(a.ctx, virtualStore, prefix) {
			if err != nil {
				a.err = cmp.Or(a.err, err)
				return
			}
			list, err := browse(a.ctx, a.c, virtualStore, client.OfDurable(d.Name))
			if !errors.Is(err, client.ErrNoSuchDurable) { // a server deletes a dead-letter buffer whose letters have all moved on
				a.err = cmp.Or(a.err, err)
			}
			for _, m := range list {
				visit(m.body)
			}
		}
	}
	note := func(body string) { found[body] = true }
	read(ruledPrefix+"work", note)
	for _, m := range a.browse(lettersStore, client.OfDurable(realm.LettersDurable)) {
		note(m.body)
	}
	read(deadletter.Prefix, note)
	read(ruledPrefix+"dead", func(body string) {
		b.messages.saw(0, []byte(body))
		if dead[body] {
			a.violate(exactlyOnce, "%q is a dead letter twice", body)
		}
		found[body], dead[body] = true, true
	})
	if text := lacking(b.messages.confirmed(a.before), func(w write) bool { return found[w.body] }); text != "" && a.err == nil {
		a.violate(noLoss, "the queues of the policies lack %s", text)
	}
}
