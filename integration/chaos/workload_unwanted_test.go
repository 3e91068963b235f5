package chaos

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// unwanted publishes messages of which a store wants two kinds of three. Each answer says truly whether the store has dropped
// its message. A worker rejects the others, and acknowledges them at once. An operator sends the letters to a store
// that wants only one kind. So each wanted message is in one of the three stores.
var unwanted = workload{
	name: "unwanted",
	stores: []store{
		{name: "picky", mayLimit: true, keys: `durables: [{name: work, type: shared, matcher: '{"kind":["kept","moved"]}', dead_letter: picky-dead}]`},
		{name: "picky-dead"},
		{name: "picky-out", keys: `durables: [{name: out, type: standard, matcher: '{"kind":"moved"}'}]`},
	},
	drains: []string{"picky/work"},
	start: func(r *run) checks {
		g := r.ledger("picky")
		r.sources("unwanted-publisher", 1, func(l *life) error {
			web := newHTTPAPI(l)
			p, err := l.c.Publisher(l.ctx, "picky")
			for err == nil && l.every(400*time.Millisecond) {
				err = l.endure(publishKinds(l, p, web, g))
			}
			return err
		})
		r.sinks("unwanted-worker", 1, func(l *life) (err error) {
			for err == nil && l.every(100*time.Millisecond) {
				err = l.endure(rejectAndAck(l))
			}
			return err
		})
		r.sources("unwanted-redriver", 1, func(l *life) (err error) {
			for err == nil && l.every(2*time.Second) {
				ctx, cancel := context.WithTimeout(l.ctx, 10*time.Second)
				if _, err = l.c.Admin().RedriveDeadLetters(ctx, "picky-dead", client.Letters{}, "picky-out"); err == nil {
					l.step()
				}
				cancel()
				err = l.endure(err)
			}
			return err
		})
		return checks{audit: func(a *audit) {
			has := map[string]bool{}
			for _, store := range []string{"picky", "picky-dead", "picky-out"} { // in the order in which messages move
				for _, m := range a.browse(store) {
					has[m.body] = true
					g.saw(0, []byte(m.body))
				}
			}
			if text := lacking(g.confirmed(a.before), func(w write) bool { return has[w.body] || dropped(w.body) }); text != "" {
				a.violate(noLoss, "store picky, its dead letters and store picky-out lack %s", text)
			}
		}}
	},
}

func dropped(body string) bool { return strings.HasPrefix(body, "dropped") }

// publishKinds publishes three messages of random kinds in one of four ways, and judges the answers.
func publishKinds(l *life, p *client.Publisher, web *httpAPI, g *ledger) (first error) {
	ms, anyDropped := make([]*message.Message, 3), false
	for i := range ms {
		kind := pick(l.rng, []string{"kept", "moved", "moved", "dropped"})
		ms[i], anyDropped = g.begin(l, kind).SetString("kind", kind), anyDropped || dropped(kind)
	}
	// The repeat of a transaction does not say which messages the store has dropped.
	judge := func(m *message.Message, r client.Receipt, exact bool, err error) {
		if want := dropped(string(m.Body)); err == nil && r.Unwanted != want && (exact || !want) {
			l.violate(dropIsTold, "%q gets the receipt %+v", m.Body, r)
		}
		if g.end(m, r.ID, err) == nil {
			l.step()
		} else if first == nil {
			first = err
		}
	}
	switch way := l.rng.IntN(4); way {
	case 0:
		futures := []client.Future{p.PublishAsync(l.ctx, ms[0]), p.PublishAsync(l.ctx, ms[1]), p.PublishAsync(l.ctx, ms[2])}
		for i, f := range futures {
			r, err := f.Wait(l.ctx)
			judge(ms[i], r, r.ID != 0, err)
		}
	case 1:
		for _, m := range ms {
			kind, _, _ := strings.Cut(string(m.Body), " ")
			var answer struct{ Interested bool }
			err := web.call(l.ctx, http.MethodPost, "endpoints/picky/messages", object{"messages": []object{{"body": string(m.Body), "fields": object{"kind": kind}}}}, &answer)
			judge(m, client.Receipt{Unwanted: !answer.Interested}, true, err)
		}
	default:
		tx, demands := l.c.Tx().Publish("picky", ms...), way == 3
		if demands {
			tx.MustBeWanted()
		}
		receipts, err := tx.Commit(l.ctx)
		if refuses := demands && anyDropped; err == nil && refuses || is(err, client.ErrUnwanted) && !refuses {
			l.violate(dropIsTold, "a transaction with %q, %q and %q gets %v; it demands that all are wanted: %v", ms[0].Body, ms[1].Body, ms[2].Body, err, demands)
		}
		for i, m := range ms {
			var r client.Receipt
			if err == nil {
				r = receipts[i]
			}
			judge(m, r, !r.Duplicate, err)
		}
	}
	return except(first, client.ErrUnwanted)
}

// rejectAndAck acknowledges what it has rejected, as a program does that acknowledges in a finally block.
func rejectAndAck(l *life) error {
	list, err := l.c.Take(l.ctx, "picky", "work", client.TakeOptions{Max: 20, Wait: takeWait, Lease: 5 * time.Second})
	if err != nil || len(list) == 0 {
		return err
	}
	var rejections, acks []client.Settlement
	for _, t := range list {
		rejections = append(rejections, client.Reject(t.Receipt(), "chaos"))
	}
	results, err := l.c.Settle(l.ctx, "picky", "work", rejections...)
	if err != nil {
		return except(err, unsettled...)
	}
	for i, t := range list {
		if results[i] == nil {
			acks = append(acks, client.Ack(t.Receipt()))
		}
	}
	if l.step(); len(acks) > 0 {
		_, err = l.c.Settle(l.ctx, "picky", "work", acks...)
	}
	return except(err, unsettled...)
}
