package chaos

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// moves has two operators who move messages between four queues at once, as perdure amqp move does. Two of the queues are often full, and
// one of these would drop its oldest message. A consumer holds messages, and gives them back. So each confirmed message is in one queue, once.
var moves = workload{
	name:   "moves",
	stores: overAMQP.stores,
	start: func(r *run) checks {
		b := parcelBook{r.ledger("amqp (parcels)")}
		if err := r.await(func(ctx context.Context) error { return r.undisturbed(ctx, r.fleet.Nodes[0], declareDepots) }); err != nil {
			r.violate(clientsContinue, "the queues of the moves are not declared: %v", err)
		}
		r.sources("moves-publisher", 1, atDoors(b.send))
		r.sources("moves-holder", 1, atDoors(b.hold))
		r.sources("moves-operator", 2, moveParcels)
		r.sources("moves-manager", 1, b.manage)
		return checks{audit: b.audit}
	},
}

const firstDepot = "depot-in"

// depots has the queues with their arguments.
var depots = map[string]amqp.Table{
	firstDepot: nil, "depot-wide": nil, "depot-dropping": {"x-max-length": 5}, "depot-refusing": {"x-max-length-bytes": 1000, "x-overflow": "reject-publish"},
}

type parcelBook struct{ parcels *ledger }

func declareDepots(v *visit) (err error) {
	for name, args := range depots {
		err = errors.Join(err, failure(v.QueueDeclare(name, true, false, false, false, args)))
	}
	return err
}

func (b parcelBook) send(l *life, v *visit) error {
	err := v.Confirm(false)
	for n := 0; err == nil && n < visitSteps && l.every(300*time.Millisecond); n++ {
		err = v.confirm(func(p post) {
			_ = b.parcels.end(&message.Message{Body: []byte(p.body)}, 0, nil) // returns nil
			l.step()
		}, post{"", firstDepot, string(b.parcels.begin(l, "parcel").Body)})
	}
	return err
}

// hold takes a few messages. The end of its connection gives them back.
func (b parcelBook) hold(l *life, v *visit) error {
	for n := 0; n < 5 && l.every(400*time.Millisecond); n++ {
		d, got, err := v.Get(pick(l.rng, slices.Sorted(maps.Keys(depots))), false)
		if err != nil {
			return err
		}
		if got {
			b.parcels.saw(0, d.Body)
		}
		v.renew()
		l.step()
	}
	return nil
}

func moveParcels(l *life) error {
	for names := slices.Sorted(maps.Keys(depots)); l.every(500 * time.Millisecond); {
		order := l.rng.Perm(len(names))
		what := amqptool.Moving{From: names[order[0]], To: names[order[1]], Count: 1 + l.rng.Uint64N(30), Search: pick(l.rng, []string{"", "3"})}
		moved, err := amqptool.Move(l.ctx, l.c, realm.VirtualHost{Name: "/"}, what)
		if err != nil {
			return except(err, client.ErrEpochChanged)
		}
		if moved.Messages > 0 {
			l.count("amqp moves")
		}
		if len(moved.Left) > 0 {
			l.count("amqp moves that left messages")
		}
		l.step()
	}
	return nil
}

func (b parcelBook) audit(a *audit) {
	found := map[string]string{}
	for d, err := range a.c.Admin().Durables(a.ctx, virtualStore, "depot-") {
		if err != nil {
			a.err = cmp.Or(a.err, err)
			return
		}
		for _, m := range a.browse(virtualStore, client.OfDurable(d.Name)) {
			b.parcels.saw(0, []byte(m.body))
			if found[m.body] != "" {
				a.violate(exactlyOnce, "%q is in %s and in %s", m.body, found[m.body], d.Name)
			}
			found[m.body] = d.Name
		}
	}
	if text := lacking(b.parcels.confirmed(a.before), func(w write) bool { return found[w.body] != "" }); text != "" {
		a.violate(noLoss, "the queues of the moves lack %s", text)
	}
}
