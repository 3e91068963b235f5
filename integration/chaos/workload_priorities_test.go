package chaos

import (
	"cmp"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// priorities merges two durables with the shares 2 and 1. Each message comes from the durable that wants it, and none is
// lost. A fault may delay either durable, so another order is no violation. But only a round in the order of the shares
// counts as progress: urgent messages overtake earlier ones, and do not starve them.
var priorities = workload{
	name: "priorities",
	stores: []store{{name: "priorities", keys: `durables: [{name: urgent, type: shared, matcher: '{"level":["urgent","now"]}'},
          {name: bulk, type: shared, matcher: '{"level":{"not":["urgent","now"]}}'}]`}},
	start: func(r *run) checks {
		g, got := r.ledger("priorities"), guard(map[string]bool{})
		r.sources("priorities-worker", 1, func(l *life) error {
			p, err1 := l.c.Publisher(l.ctx, g.store)
			urgent, err2 := l.c.Subscribe(l.ctx, g.store, client.Durable("urgent"))
			bulk, err3 := l.c.Subscribe(l.ctx, g.store, client.Durable("bulk"))
			err := cmp.Or(err1, err2, err3)
			for err == nil && l.every(200*time.Millisecond) {
				err = mergeRound(l, g, p, client.Merge(urgent, bulk).Shares(2, 1), got) // no turns are left from the last round
			}
			return err
		})
		return checks{audit: func(a *audit) {
			for _, durable := range []string{"urgent", "bulk"} {
				a.delivers(g.store, durable, g, from(durable), got)
			}
		}}
	},
}

// mergeRound publishes six messages, lets them arrive, and then receives them.
func mergeRound(l *life, g *ledger, p *client.Publisher, merged *client.Merged, got *guarded[map[string]bool]) error {
	var batch []*message.Message
	missing := map[string]bool{}
	for level := range strings.FieldsSeq("bulk bulk urgent urgent urgent urgent") {
		m := g.begin(l, level).SetString("level", level)
		batch, missing[string(m.Body)] = append(batch, m), true
	}
	_, err := p.PublishBatch(l.ctx, batch)
	for _, m := range batch {
		_ = g.end(m, 0, err) // returns err
	}
	sleep(l.ctx, beats(2))
	var levels []string
	for err == nil && len(missing) > 0 {
		var d client.Delivery
		if d, err = merged.Receive(l.ctx); err != nil {
			break
		}
		body := string(d.Body())
		if g.saw(d.ID(), d.Body()); d.Durable() != keyOf(body) {
			l.violate(matcherHolds, "%s gets %q from durable %s", l.name, body, d.Durable())
		}
		got.with(func(got map[string]bool) { got[body] = true })
		delete(missing, body)
		levels = append(levels, keyOf(body))
		err = except(d.Ack(), unsettled...)
	}
	if len(levels) == len(batch) && strings.Count(strings.Join(levels[:3], " "), "urgent") == 2 {
		l.step()
	}
	return err
}
