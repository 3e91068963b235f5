package chaos

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

const (
	// forgottenBacklog is how many messages a forgotten durable gets. It wants every second one, so they take three pieces.
	forgottenBacklog = 16_000
	forgottenLimit   = 10
)

// forgotten fills a durable without subscribers, and then limits it or not. It deletes the durable, and uses the name again at once.
// A limit keeps the newest messages, the next durable has no old one, and the store ends empty.
var forgotten = workload{
	name:   "forgotten",
	stores: []store{{name: "forgotten", template: "own", keys: "templates: [{name: own, type: shared, own_rules: all}]"}},
	start: func(r *run) checks {
		r.sources("forgotten-operator", 1, func(l *life) (err error) {
			for err == nil && l.every(4*time.Second) {
				err = l.endure(except(forgetDurable(l), client.ErrSuspended, client.ErrStoreFull, client.ErrNoSuchDurable))
			}
			return err
		})
		return checks{drained: func(ctx context.Context, c *client.Client) error {
			if err := deleteForgotten(ctx, c); err != nil {
				return err
			}
			s, err := c.Admin().Store(ctx, "forgotten")
			if err == nil && s.Messages > 0 {
				return fmt.Errorf("store forgotten has no durable, and %d messages", s.Messages)
			}
			return err
		}}
	},
}

// deleteForgotten deletes all durables of the store.
func deleteForgotten(ctx context.Context, c *client.Client) error {
	for d, err := range c.Admin().Durables(ctx, "forgotten", "") {
		if err == nil {
			err = except(c.Admin().DeleteDurable(ctx, "forgotten", d.Name), client.ErrNoSuchDurable)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// forgetDurable makes one round. Each has its own name and matcher, because a call with an unknown outcome may come late.
func forgetDurable(l *life) error {
	round := l.rng.Int64N(1 << 50)
	name := fmt.Sprint("round-", round)
	create := func() (*client.DurableInfo, error) {
		if err := deleteForgotten(l.ctx, l.c); err != nil {
			return nil, err
		}
		if _, err := l.c.Admin().EnsureDurable(l.ctx, "forgotten", name, client.Shared(), client.Match(fmt.Sprintf(`{"r":%d}`, round))); err != nil {
			return nil, err
		}
		l.step()
		return l.c.Admin().Durable(l.ctx, "forgotten", name)
	}
	if _, err := create(); err != nil {
		return err
	}
	pair := []*message.Message{{}, new(message.Message).SetInt("r", round)}
	for _, body := range []string{"old", "old", "old", "new"} {
		pair[1].Body = []byte(body)
		if _, err := l.c.Tx().Publish("forgotten", slices.Repeat(pair, forgottenBacklog/4)...).Commit(l.ctx); err != nil {
			return err
		}
	}
	if l.rng.IntN(2) == 0 {
		if err := limitForgotten(l, name); err != nil {
			return err
		}
	}
	d, err := create()
	if err == nil && d.Pending > 0 {
		l.violate(purgeIsFinal, "durable %s of store forgotten has %d messages from before its deletion", name, d.Pending)
	}
	return err
}

// limitForgotten gives a durable limits, and waits for their effect.
func limitForgotten(l *life, name string) error {
	limits := client.WithRules(client.Rules{MessageLimit: forgottenLimit, ByteLimit: 1 << 20, Discard: client.DiscardOldest})
	d, err := l.c.ChangeDurable(l.ctx, "forgotten", name, limits, client.AllowDelete())
	for err == nil && d.Pending > forgottenLimit && d.Rules.MessageLimit > 0 { // a disaster may undo the change
		sleep(l.ctx, beat)
		d, err = l.c.Admin().Durable(l.ctx, "forgotten", name)
	}
	if err != nil {
		return err
	}
	newest := 0
	for m, err := range l.c.Browse(l.ctx, "forgotten", client.OfDurable(name), client.Limit(forgottenLimit)) {
		if err != nil {
			return except(err, client.ErrEpochChanged)
		}
		if string(m.Body()) == "new" {
			newest++
		}
	}
	if newest != forgottenLimit {
		l.violate(noLoss, "durable %s of store forgotten has kept %d of its %d newest messages", name, newest, forgottenLimit)
	}
	l.count("limits lowered")
	return nil
}
