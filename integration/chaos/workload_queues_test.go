package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// queues has the rules of work queues. A listed durable and a dynamic one with rules of its own get jobs with priorities, some
// through a link. Their matchers change while the publishers run. In both durables, each job is pending, done, or a dead letter
// with a true reason, exactly once. A take has the most urgent jobs first. A third durable has no workers, and keeps the level of
// each job. A pool and a prefetch that rise and fall bound what a worker holds. A durable that refuses stays within its limit.
var queues = workload{
	name: "queues",
	stores: []store{
		{name: "queues", mayLimit: true, template: "worker", keys: fmt.Sprintf(`
          templates: [{name: worker, type: shared, message_limit: 20, discard: oldest, own_rules: all, dead_letter_stores: [queues-dead]}],
          durables: [{name: shelf, type: shared, priorities: %[1]d, matcher: '{"kind":"long"}'},
            {name: work, type: shared, priorities: %[1]d, matcher: '%s', message_limit: 10, discard: oldest,
             dead_letter: queues-dead, dead_letter_expired: true, dead_letter_discarded: true}]`, levels, matcherOf("work", 0))},
		{name: "queues-done", keys: "durables: [" + archive + "]"},
		{name: "queues-dead", mayLimit: true, keys: "retention: {time: 720h}"},
		{name: "queues-far", apart: true, second: true, keys: "retention: {time: 720h}"},
		{name: "queues-tight", apart: true, keys: fmt.Sprintf("durables: [{name: work, type: shared, message_limit: %d, discard: refuse}]", tightLimit)},
	},
	links:  []string{"{name: queues, from: queues-far, to: queues}"},
	drains: []string{"queues/work", "queues/own", "queues-tight/work"},
	start: func(r *run) checks {
		q, tight, got := newJobBook(r), r.ledger("queues-tight"), guard(map[string]bool{})
		r.jobs = q
		if err := r.await(func(ctx context.Context) error {
			return failure(r.admin.EnsureDurable(ctx, "queues", "own", client.Shared(), client.Match(matcherOf("own", 0)), client.WithRules(ownRules)))
		}); err != nil {
			r.violate(clientsContinue, "the durable with rules of its own is not created: %v", err)
		}
		r.sources("queues-publisher", 1, q.publish)
		r.sources("queues-far-publisher", 1, q.far.publisher(400*time.Millisecond, func(l *life) *message.Message { return newJob(l, q.far, "far") }))
		r.sources("queues-changer", 1, q.changeOwn)
		r.sinks("queues-subscriber", 1, subscribeInPool)
		r.sinks("queues-taker", 1, takeJobs)
		r.sources("queues-filler", 1, func(l *life) error { return fillTight(l, tight) })
		r.sinks("queues-emptier", 1, func(l *life) error { return emptyTight(l, tight, got) })
		return checks{audit: func(a *audit) {
			q.audit(a)
			a.delivers(tight.store, "work", tight, func(string) bool { return true }, got)
		}}
	},
}

const (
	levels     = 6
	tightLimit = 5
)

var ownRules = client.Rules{Priorities: levels, DeadLetter: "queues-dead", DeadLetterExpired: true, DeadLetterDiscarded: true, SpareHeld: true}

// newJob returns a message of a kind with a random level. Its body begins with both. A far job is a long one that crosses the link.
func newJob(l *life, g *ledger, kind string) *message.Message {
	level := l.rng.IntN(levels)
	m := g.begin(l, fmt.Sprint(kind, " ", level)).SetInt("priority", int64(level)).SetString("kind", strings.Replace(kind, "far", "long", 1))
	if kind == "short" {
		m.TTL = shortLife
	}
	return m
}

func levelOf(body string) (level int) {
	_, _ = fmt.Sscan(body, new(string), &level) // the ledger reports other bodies
	return level
}

// byUrgency sorts jobs as a leader must hand them out.
func byUrgency(a, b stored) int {
	return cmp.Or(cmp.Compare(levelOf(b.body), levelOf(a.body)), cmp.Compare(a.id, b.id))
}

// publish publishes single jobs, and bursts that pass the limits.
func (q *jobBook) publish(l *life) error {
	p, err := l.c.Publisher(l.ctx, q.near.store)
	for err == nil && l.every(300*time.Millisecond) {
		batch := make([]*message.Message, pick(l.rng, []int{1, 1, 1, 1, 2, 3, 3, 14}))
		for i := range batch {
			batch[i] = newJob(l, q.near, pick(l.rng, []string{"long", "long", "short"}))
		}
		if _, err = p.PublishBatch(l.ctx, batch); err == nil {
			l.step()
		}
		for _, m := range batch {
			_ = q.near.end(m, 0, err) // returns err
		}
	}
	return err
}

// result returns the message that says that a durable has finished a job.
func result(durable string, body []byte) *message.Message {
	return &message.Message{Key: durable, Body: body}
}

// takeJobs takes jobs, and finishes them in one transaction.
func takeJobs(l *life) (err error) {
	for err == nil && l.every(400*time.Millisecond) {
		durable := pick(l.rng, []string{"work", "own"})
		list, failed := l.c.Take(l.ctx, "queues", durable, client.TakeOptions{Max: 8, Wait: takeWait, Lease: 2 * time.Second})
		if len(list) > 0 {
			judgeTake(l.run, durable, storedOf(list))
			l.every(100 * time.Millisecond) // some jobs expire meanwhile
			tx := l.c.Tx()
			for _, t := range list {
				tx.Publish("queues-done", result(durable, t.Body())).AckReceipts(t.Receipt())
			}
			failed = failure(tx.Commit(l.ctx))
		}
		if failed == nil {
			l.step()
		}
		err = l.endure(except(failed, unsettled...))
	}
	return err
}

func storedOf(list []client.Taken) (jobs []stored) {
	for _, t := range list {
		jobs = append(jobs, stored{id: t.ID(), body: string(t.Body())})
	}
	return jobs
}

// judgeTake checks the order in the answer to a take. The leader chooses its jobs at one moment, so no fault is an excuse.
func judgeTake(r *run, durable string, list []stored) {
	if !slices.IsSortedFunc(list, byUrgency) {
		r.violate(urgentFirst, "a take from durable %s has %v", durable, list)
	}
}

// subscribeInPool receives from both durables within a pool. In each round it sets new limits, receives for a moment, and settles.
func subscribeInPool(l *life) error {
	pool, err := l.c.NewPool(0)
	if err != nil {
		return err
	}
	work, err1 := l.c.Subscribe(l.ctx, "queues", client.Durable("work"), client.InPool(pool), client.NoPrefetch())
	own, err2 := l.c.Subscribe(l.ctx, "queues", client.Durable("own"), client.InPool(pool))
	if err = cmp.Or(err1, err2); err != nil {
		return err
	}
	for both := client.Merge(work, own); err == nil; {
		limit, prefetch := l.rng.IntN(10), l.rng.IntN(5)
		if err = cmp.Or(pool.SetLimit(l.ctx, limit), work.SetPrefetch(l.ctx, prefetch)); err != nil {
			break
		}
		var held []client.Delivery
		var durables []string
		ctx, cancel := context.WithTimeout(l.ctx, beats(3))
		for ctx.Err() == nil && err == nil {
			d, failed := both.Receive(ctx)
			if failed == nil {
				held, durables = append(held, d), append(durables, d.Durable())
			} else if ctx.Err() == nil {
				err = failed
			}
		}
		cancel()
		judgeHeld(l, durables, limit, prefetch)
		if err == nil && l.rng.IntN(4) == 0 {
			d, ok, failed := work.ReceiveNow(l.ctx)
			if err = failed; ok {
				held = append(held, d)
			}
		}
		err = cmp.Or(err, finishJobs(l, held), l.ctx.Err())
	}
	return err
}

// judgeHeld checks the deliveries that a program has, by their durables. The prefetch is that of the durable work.
func judgeHeld(l *life, durables []string, limit, prefetch int) {
	if len(durables) > limit || strings.Count(strings.Join(durables, " "), "work") > prefetch {
		l.violate(withinCredit, "%s holds jobs of %v, with a pool of %d and a prefetch of %d for work", l.name, durables, limit, prefetch)
	}
}

// finishJobs finishes deliveries in one transaction, or gives them back.
func finishJobs(l *life, held []client.Delivery) (err error) {
	if len(held) == 0 {
		return nil
	}
	if l.rng.IntN(5) > 0 {
		tx := l.c.Tx()
		for _, d := range held {
			tx.Publish("queues-done", result(d.Durable(), d.Body())).Ack(d)
		}
		if _, err = tx.Commit(l.ctx); err == nil {
			l.step()
			return nil
		}
	}
	for _, d := range held {
		_ = d.Nack() // it fails if the message has gone back already
	}
	return except(err, unsettled...)
}

// fillTight publishes more than the durable that refuses can take.
func fillTight(l *life, g *ledger) (err error) {
	for err == nil && l.every(300*time.Millisecond) {
		batch := []*message.Message{g.begin(l, "first"), g.begin(l, "second")}
		_, failed := l.c.Tx().NoWait().Publish(g.store, batch...).Commit(l.ctx)
		for _, m := range batch {
			_ = g.end(m, 0, failed) // returns failed
		}
		if failed == nil {
			l.step()
		} else if is(failed, client.ErrStoreFull) {
			l.count("queues: refusals")
			judgeCause(l, failed)
		}
		err = l.endure(except(failed, client.ErrStoreFull))
	}
	return err
}

// judgeCause checks a refusal of fillTight. It must name the durable as data exactly if it does so in its text.
func judgeCause(l *life, err error) {
	e, ok := errors.AsType[*client.Error](err)
	if !ok {
		return
	}
	named := e.Cause == "durable-limit" && e.Durable == "work"
	if named != strings.Contains(e.Message, `durable "work"`) {
		l.violate(withinLimit, "%s gets the cause %q and the durable %q with: %v", l.name, e.Cause, e.Durable, err)
	}
}

// emptyTight takes all that the durable has, which must be within its limit.
func emptyTight(l *life, g *ledger, got *guarded[map[string]bool]) (err error) {
	for err == nil && l.every(600*time.Millisecond) {
		list, failed := l.c.Take(l.ctx, g.store, "work", client.TakeOptions{Max: 2 * tightLimit, Wait: takeWait, Lease: 2 * time.Second})
		if len(list) > tightLimit {
			l.violate(withinLimit, "%s takes %d messages from a durable with a limit of %d", l.name, len(list), tightLimit)
		}
		var acks []client.Settlement
		for _, t := range list {
			g.saw(t.ID(), t.Body())
			got.with(func(got map[string]bool) { got[string(t.Body())] = true })
			acks = append(acks, client.Ack(t.Receipt()))
		}
		if len(acks) > 0 {
			l.step()
			failed = failure(l.c.Settle(l.ctx, g.store, "work", acks...))
		}
		err = l.endure(except(failed, unsettled...))
	}
	return err
}
