package chaos

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// The workload sparse begins with enough waste for a compaction, and then adds to it slowly.
const (
	sparseFiller = 16 << 10
	sparseBurst  = 128 // values, each with sparseBeside fillers
	sparseBeside = 4
	pinnedSlack  = 4 << 20 // as in server/service
)

// sparse sets each key once, between fillers that overwrite each other. Compaction moves these values
// while a worker delays them and a visitor reads them. In the end the fillers must have left the log.
var sparse = workload{
	name:   "sparse",
	stores: []store{{name: "sparse", keys: `durables: [{name: latest, type: last-value}, {name: work, type: shared, matcher: '{"rare":1}'}]`}},
	drains: []string{"sparse/work"},
	start: func(r *run) checks {
		g := r.ledger("sparse")
		filler := &message.Message{Key: "filler", Body: []byte(strings.Repeat("f", sparseFiller))}
		r.sources("sparse-publisher", 1, func(l *life) error {
			p, err := l.c.Publisher(l.ctx, "sparse")
			for n := len(g.confirmed(time.Now())); err == nil && l.every(time.Duration(1+200*min(1, n/sparseBurst))*time.Millisecond); n++ {
				for range sparseBeside + 1 { // the first one may leave alone
					p.PublishAsync(l.ctx, filler)
				}
				m := g.begin(l, "rare")
				m.Key = string(m.Body)
				m.SetInt("rare", 1)
				err = g.publish(l, p, m)
			}
			return err
		})
		r.sinks("sparse-worker", 1, func(l *life) error {
			s, err := l.c.Subscribe(l.ctx, "sparse", client.Durable("work"))
			if err != nil {
				return err
			}
			defer s.Close(l.ctx)
			for d, err := range s.All(l.ctx) {
				if err != nil {
					return err
				}
				if g.saw(d.ID(), d.Body()); d.DeliveryCount() == 0 {
					err = d.NackAfter(3 * time.Second)
				} else {
					err = d.Ack()
				}
				if err = except(err, unsettled...); err != nil {
					return err
				}
				l.step()
			}
			return nil
		})
		r.sources("sparse-visitor", 1, func(l *life) (err error) {
			for err == nil && l.every(500*time.Millisecond) {
				err = visitSparse(l, g)
			}
			return err
		})
		return checks{
			drained: func(ctx context.Context, c *client.Client) error { return compacted(ctx, c, r) },
			audit: func(a *audit) {
				has := map[string]bool{}
				for _, m := range a.browse("sparse") {
					if has[m.body] = true; m.key != filler.Key {
						g.saw(m.id, []byte(m.body))
					}
				}
				if text := lacking(g.confirmed(a.before), func(w write) bool { return has[w.body] }); text != "" {
					a.violate(noLoss, "store sparse lacks %s", text)
				}
			},
		}
	},
}

// visitSparse compares a snapshot of the values with the ledger.
func visitSparse(l *life, g *ledger) error {
	before, has := time.Now(), map[string]bool{}
	s, err := l.c.Subscribe(l.ctx, "sparse", client.Durable("latest"), client.LastValue())
	if err != nil {
		return err
	}
	defer s.Close(l.ctx)
	for d, err := range s.All(l.ctx) {
		switch {
		case err != nil:
			return err
		case d.EndOfSnapshot():
			if text := lacking(g.confirmed(before), func(w write) bool { return has[w.body] }); text != "" {
				g.run.violate(valuesAdvance, "the snapshot of %s lacks %s", l.name, text)
			}
			l.step()
			return nil
		case d.Key() != "filler":
			has[string(d.Body())] = true
			g.saw(d.ID(), d.Body())
		}
	}
	return nil
}

// compacted returns an error while the store pins more than its cluster may.
func compacted(ctx context.Context, c *client.Client, r *run) error {
	s, err := c.Admin().Store(ctx, "sparse")
	if err != nil {
		return err
	}
	most := uint64(pinnedSlack)
	for _, other := range r.partOf("sparse").Stores {
		most += other.Bytes + 64*other.Messages
	}
	if s.PinnedBytes > most {
		return fmt.Errorf("store sparse pins %d bytes, and its cluster may pin %d", s.PinnedBytes, most)
	}
	return nil
}
