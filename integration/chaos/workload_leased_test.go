package chaos

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// leased has workers that take messages under leases. They finish, give back, extend and forget them. No other
// worker gets a message while its lease runs, and its receipt works for that long. No fault of a server excuses
// that. A standard durable has one open take. A message does not return after its acknowledgement, and has exactly
// one result.
var leased = workload{
	name: "leased",
	stores: []store{
		{name: "leased", mayLimit: true, keys: "durables: [" + archive + ", {name: stage, type: shared}, {name: line, type: standard}]"},
		{name: "leased-out", mayLimit: true, keys: "durables: [" + archive + "]"},
	},
	drains: []string{"leased/stage", "leased/line"},
	start: func(r *run) checks {
		in, out := r.ledger("leased"), r.ledger("leased-out")
		r.sources("leased-publisher", 1, in.publisher(300*time.Millisecond, func(l *life) *message.Message { return in.begin(l, "input") }))
		stage, line := &takers{from: in, durable: "stage", to: out}, &takers{from: in, durable: "line", standard: true}
		r.sinks("leased-stage", 2, stage.through(throughGo))
		r.sinks("leased-line", 2, line.through(throughGo))
		return checks{
			audit: func(a *audit) { auditStage(a, in, a.archive(in), out, a.archive(out)) },
			final: func() { stage.gotAll(r); line.gotAll(r) },
		}
	},
}

// takers are the workers of one durable, with their leases.
type takers struct {
	from     *ledger
	durable  string
	standard bool
	to       *ledger // gets a result of each message, in a transaction; nil: the workers only acknowledge
	order    *keys   // nil: the durable has no key_order

	mu       sync.Mutex
	running  []*holding
	finished map[message.ID]finish // has each message that a worker has taken
}

// finish records the acknowledgements of a message.
type finish struct {
	tried     bool
	confirmed time.Time // the first one
}

// holding is one message under one lease. The lease began after the worker asked, so it lasts at least until
// asked plus its length. That holds however late the answer comes.
type holding struct {
	taken
	by     string
	asked  time.Time
	length time.Duration
	until  time.Time // zero when the worker has begun to settle the message
}

// runs reports whether the lease certainly runs now.
func (h *holding) runs(r *run) bool { return time.Until(h.until) > unsure }

// through returns a worker.
func (t *takers) through(open func(*life) api) func(*life) error {
	return func(l *life) (err error) {
		a := open(l)
		for err == nil && l.every(30*time.Millisecond) {
			err = l.endure(t.work(l, a))
		}
		return err
	}
}

// work takes some messages, and deals with each.
func (t *takers) work(l *life, a api) error {
	ctx, cancel := l.hasty()
	defer cancel()
	asked, length := time.Now(), time.Duration(1000+l.rng.IntN(1500))*time.Millisecond
	list, err := a.take(ctx, t.from.store, t.durable, 1+l.rng.IntN(16), length)
	if err != nil {
		return err
	}
	l.step() // also without messages: they may all be under the leases of dead workers
	for _, h := range t.took(l, list, asked, length) {
		if err := l.endure(except(t.handle(l, a, h), unsettled...)); err != nil {
			return err
		}
	}
	return nil
}

// took records and judges the answer to a take.
func (t *takers) took(l *life, list []taken, asked time.Time, length time.Duration) (mine []*holding) {
	for _, m := range list {
		if t.from.saw(m.id, []byte(m.body)); t.order != nil {
			t.order.came(m.id, m.body)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.finished == nil {
		t.finished = map[message.ID]finish{}
	}
	for _, m := range list {
		l.count("leases")
		h, f := &holding{taken: m, by: l.name, asked: asked, length: length, until: asked.Add(length)}, t.finished[m.id]
		if t.finished[m.id] = f; !f.confirmed.IsZero() && f.confirmed.Before(asked) {
			l.violate(ackIsFinal, "%s takes %v, whose acknowledgement was confirmed at %s", l.name, m.id, f.confirmed.Format("15:04:05.000"))
		}
		for _, other := range t.running {
			if (other.id == h.id || t.standard) && other.runs(l.run) && h.runs(l.run) {
				l.violate(leaseHolds, "%s takes %v, although %s has %v for another %v, under a lease of %v",
					l.name, h.id, other.by, other.id, time.Until(other.until), other.length)
			}
		}
		mine = append(mine, h)
	}
	t.running = slices.DeleteFunc(append(t.running, mine...), func(h *holding) bool { return !h.runs(l.run) })
	return mine
}

// handle decides about a message. While the backlogs drain, it finishes each one.
func (t *takers) handle(l *life, a api, h *holding) error {
	switch choice := l.rng.IntN(40); {
	case l.cast.draining.Load():
	case choice == 0:
		return nil // the lease ends
	case choice < 3:
		return t.settle(l, a, h, nack)
	case choice < 5:
		return t.settle(l, a, h, release)
	case choice < 8:
		l.every(300 * time.Millisecond)
		if err := t.settle(l, a, h, extend); err != nil {
			return err
		}
		l.every(100 * time.Millisecond)
	}
	if t.to != nil {
		return t.commit(l, a, h)
	}
	return t.settle(l, a, h, ack)
}

// settle repeats a settlement until it has a result.
func (t *takers) settle(l *life, a api, h *holding, v verb) error {
	before, asked := t.settling(h, v), time.Now()
	err := a.settle(l.ctx, t.from.store, t.durable, v, h.receipt, h.length)
	for temporary(err) && l.every(50*time.Millisecond) {
		err = a.settle(l.ctx, t.from.store, t.durable, v, h.receipt, h.length)
	}
	if v == nack || v == release {
		before.until = time.Time{} // an earlier attempt, also one within the client, may have ended the lease
	}
	t.settled(l, h, before, v, asked, err)
	return err
}

// commit repeats the transaction that acknowledges a message and stores its result.
func (t *takers) commit(l *life, a api, h *holding) error {
	t.settling(h, ack)
	m := t.to.begin(l, h.id.String())
	p, err := a.publish(l.ctx, t.to.store, string(m.Body), h.receipt, m)
	for temporary(err) && l.every(50*time.Millisecond) {
		p, err = a.publish(l.ctx, t.to.store, string(m.Body), h.receipt, m)
	}
	switch {
	case err == nil && len(p.ids) != 1:
		return fmt.Errorf("one result has the ids %v", p.ids)
	case err == nil:
		t.settled(l, h, holding{}, ack, time.Now(), nil)
		return t.to.end(m, p.ids[0], nil)
	case errors.Is(err, client.ErrConflict) && !errors.Is(err, client.ErrOutcomeUnknown):
		return t.to.end(m, 0, err) // the key would have prevented that if an attempt had been stored
	}
	return err
}

// settling records that a worker begins to settle a message. It returns the holding as it was.
func (t *takers) settling(h *holding, v verb) holding {
	if v == ack && t.order != nil {
		t.order.acknowledges(h.id)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	before := *h
	if v != extend {
		h.until = time.Time{}
	}
	if v == ack {
		t.finished[h.id] = finish{true, t.finished[h.id].confirmed}
	}
	return before
}

// settled records and judges the result of a settlement.
func (t *takers) settled(l *life, h *holding, before holding, v verb, asked time.Time, result error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch f := t.finished[h.id]; {
	case result == nil && v == ack && f.confirmed.IsZero():
		t.finished[h.id] = finish{true, time.Now()}
	case result == nil && v == extend:
		if h.until = asked.Add(h.length); !slices.Contains(t.running, h) {
			t.running = append(t.running, h)
		}
	case !before.runs(l.run) || v == extend && f.tried: // the transaction of an earlier holder may have finished it
	case errors.Is(result, client.ErrNotOwner):
		l.violate(receiptWorks, "%s cannot %s %v, although its lease runs for another %v: %v", l.name, v, h.id, time.Until(before.until), result)
	case errors.Is(result, client.ErrEpochChanged):
		l.expect(false, receiptWorks, newHistory|timeStood, h.asked, "cannot %s %v: %v", v, h.id, result)
	}
}

// gotAll checks that the workers have taken every confirmed message.
func (t *takers) gotAll(r *run) {
	if text := lacking(t.from.confirmed(time.Now()), func(w write) bool { _, got := t.finished[w.id]; return got || w.id == 0 }); text != "" {
		r.violate(noLoss, "durable %s of store %s has not delivered %s", t.durable, t.from.store, text)
	}
}
