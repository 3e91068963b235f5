package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// once has programs with an outbox. Each repeats its publish under the same key until it is confirmed, also after
// it was killed. The store has each batch once and whole. A later repeat gets the first ids, and other content
// under that key is refused. A restored backup knows the keys of its messages.
var once = workload{
	name:   "once",
	stores: []store{{name: "once", mayLimit: true, keys: "durables: [" + archive + "]"}},
	start: func(r *run) checks {
		g := r.ledger("once")
		plain, inTx := &outbox{g: g}, &outbox{g: g}
		r.sources("once-publisher", 1, func(l *life) error {
			p, err := l.c.Publisher(l.ctx, g.store)
			if err != nil {
				return err
			}
			return plain.send(l, publisherAPI{p: p})
		})
		r.sources("once-transaction", 1, func(l *life) error { return inTx.send(l, throughGo(l)) })
		return checks{audit: func(a *audit) {
			list := a.archive(g)
			plain.audit(a, goAPI{c: a.c}, list)
			inTx.audit(a, goAPI{c: a.c}, list)
		}}
	},
}

// outbox is what one program keeps across its lives.
type outbox struct {
	g *ledger

	mu      sync.Mutex
	parcels []*parcel // only the last one may lack its confirmation
}

// parcel is the messages of one key.
type parcel struct {
	key      string
	messages []*message.Message
	made     time.Time
	ids      []message.ID // nil until it is confirmed
}

func (o *outbox) send(l *life, a api) (err error) {
	for err == nil && l.every(300*time.Millisecond) {
		switch p := o.next(l); {
		case p.ids == nil:
			err = o.deliver(l, a, p)
		case l.rng.IntN(4) == 0:
			err = o.misuse(l, a, p)
		default:
			var again published
			if again, err = a.publish(l.ctx, o.g.store, p.key, "", p.messages...); err == nil || errors.Is(err, client.ErrConflict) {
				p.judgeRepeat(l.run, again, err)
				err = nil
			}
		}
		err = l.endure(err)
	}
	return err
}

// next returns the parcel that lacks its confirmation. Without one, it returns a new parcel, or an earlier one whose
// key the store must still know.
func (o *outbox) next(l *life) *parcel {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n := len(o.parcels); n > 0 {
		if last := o.parcels[n-1]; last.ids == nil {
			return last
		}
		if p := pick(l.rng, o.parcels); l.rng.IntN(3) == 0 && time.Since(p.made) < client.PublishKeyWindow/2 {
			return p
		}
	}
	p := &parcel{key: fmt.Sprint(l.name, "/", len(o.parcels)), made: time.Now()}
	for range 1 + l.rng.IntN(2) {
		p.messages = append(p.messages, withKey(l, o.g, 8))
	}
	o.parcels = append(o.parcels, p)
	return p
}

// deliver makes one attempt. After an error the ledger keeps the outcome as unknown, because a later attempt follows.
func (o *outbox) deliver(l *life, a api, p *parcel) error {
	ctx, cancel := l.hasty()
	defer cancel()
	first, err := a.publish(ctx, o.g.store, p.key, "", p.messages...)
	if err != nil {
		return err
	}
	if len(first.ids) != len(p.messages) {
		return fmt.Errorf("%d messages have the ids %v", len(p.messages), first.ids)
	}
	if l.step(); first.duplicate {
		l.count("keys that prevented a copy")
	}
	for i, m := range p.messages {
		_ = o.g.end(m, first.ids[i], nil) // returns nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	p.ids = first.ids
	return nil
}

// misuse publishes other content under a key that is in use.
func (o *outbox) misuse(l *life, a api, p *parcel) error {
	m := withKey(l, o.g, 8)
	_, err := a.publish(l.ctx, o.g.store, p.key, "", m)
	switch {
	case err == nil:
		l.violate(keyIsKept, "store %s accepts %q under the key %s, which has the ids %v", o.g.store, m.Body, p.key, p.ids)
	case errors.Is(err, client.ErrConflict):
		_ = o.g.end(m, 0, err) // returns err
		return nil
	}
	return err
}

// judgeRepeat judges the answer to a parcel that the store has.
func (p *parcel) judgeRepeat(r *run, again published, err error) {
	if r.count("keys repeated"); err != nil || !again.duplicate || !slices.Equal(again.ids, p.ids) {
		r.violate(keyIsKept, "the key %s has the ids %v, and a repeat gets %+v, %v", p.key, p.ids, again, err)
	}
}

// audit checks that the store has all or none of each parcel, and repeats the newest ones that it has.
func (o *outbox) audit(a *audit, through api, list []stored) {
	const most = 3
	ids := map[string]message.ID{}
	for _, m := range list {
		ids[m.body] = m.id
	}
	var whole []parcel
	for _, p := range o.parcels {
		found := parcel{key: p.key, messages: p.messages}
		for _, m := range p.messages {
			if id, ok := ids[string(m.Body)]; ok {
				found.ids = append(found.ids, id)
			}
		}
		if len(found.ids) == len(p.messages) {
			whole = append(whole, found)
		} else if found.ids != nil {
			a.violate(noLoss, "store %s has only %v of the %d messages of key %s", o.g.store, found.ids, len(p.messages), p.key)
		}
	}
	for _, p := range whole[max(0, len(whole)-most):] {
		again, err := through.publish(a.ctx, o.g.store, p.key, "", p.messages...)
		if a.err = cmp.Or(a.err, err); err == nil {
			p.key += " in " + a.where
			p.judgeRepeat(a.run, again, nil)
		}
	}
}
