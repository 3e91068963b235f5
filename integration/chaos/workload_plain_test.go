package chaos

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
)

// plain publishes to five durables, with a matcher and with standbys. Each durable gets every confirmed
// message that it wants, and no other. A standard durable delivers in the order of the store. A message
// does not return after AckSync.
var plain = plainIn("plain", "")

// compressed is plain in a store that asks for compression. Its matcher and its prefetch make the servers cut compressed batches.
var compressed = plainIn("compressed", "compression: zstd, ")

// plainIn returns the workload for a store with further keys.
func plainIn(name, keys string) workload {
	return workload{
		name: name,
		stores: []store{{name: name, mayLimit: true, keys: keys + `durables: [` + archive + `, {name: all, type: standard}, {name: work, type: shared},
          {name: odd, type: standard, matcher: '{"odd":1}'}, {name: spare, type: standard}]`}},
		drains: []string{name + "/all", name + "/work", name + "/odd", name + "/spare"},
		start:  func(r *run) checks { return startPlain(r, name) },
	}
}

func startPlain(r *run, name string) checks {
	g := r.ledger(name)
	r.sources(name+"-publisher", 2, func(l *life) error { return publishBursts(l, g) })
	all, work, odd, spare := newReader(g, "all"), newReader(g, "work"), newReader(g, "odd"), newReader(g, "spare", client.Standby())
	r.sinks(name+"-all", 1, all.read)
	r.sinks(name+"-work", 2, work.read)
	r.sinks(name+"-odd", 1, odd.read)
	r.rivals(name+"-spare", 2, spare.read)
	return checks{
		audit: func(a *audit) { a.archive(g) },
		final: func() {
			for _, d := range []*reader{all, work, odd, spare} {
				has := func(w write) bool {
					_, got := d.acked[w.body]
					return got || !d.wants(w.body)
				}
				text := lacking(g.confirmed(time.Now()), has)
				if text != "" {
					r.violate(noLoss, "durable %s of store %s has not delivered %s", d.durable, name, text)
				}
			}
		},
	}
}

func publishBursts(l *life, g *ledger) error {
	p, err := l.c.Publisher(l.ctx, g.store)
	for err == nil && l.every(150*time.Millisecond) {
		var sent []*message.Message
		var futures []client.Future
		for range 1 + l.rng.IntN(5) {
			odd := l.rng.Int64N(2)
			m := g.begin(l, fmt.Sprint(odd)).SetInt("odd", odd).SetBytes("filler", make([]byte, l.rng.IntN(3000)))
			sent, futures = append(sent, m), append(futures, p.PublishAsync(l.ctx, m))
		}
		for i, f := range futures {
			receipt, failed := f.Wait(l.ctx)
			err = cmp.Or(err, g.end(sent[i], receipt.ID, failed))
		}
		if err == nil && l.breaks(noLoss) {
			_, err = admin.New(l.c).PurgeStore(l.ctx, g.store, 0)
		} else if err == nil && l.breaks(storedOnce) {
			err = g.publish(l, p, sent[0])
		} else if err == nil {
			l.step()
		}
	}
	return err
}

// reader is what the subscribers of one durable have received.
type reader struct {
	g       *ledger
	durable string
	options []client.SubscribeOption

	mu    sync.Mutex
	acked map[string]time.Time // by body: when AckSync returned, or zero
}

func newReader(g *ledger, durable string, opts ...client.SubscribeOption) *reader {
	return &reader{g: g, durable: durable, options: append(opts, client.Durable(durable)), acked: map[string]time.Time{}}
}

func (d *reader) wants(body string) bool { return d.durable != "odd" || body[0] == '1' }

func (d *reader) read(l *life) error {
	opened := time.Now() // a copy that was on its way at the acknowledgement may still arrive
	s, err := l.c.Subscribe(l.ctx, d.g.store, d.options...)
	var newest message.ID
	for err == nil && l.rng.IntN(300) > 0 {
		var m client.Delivery
		if m, err = s.Receive(l.ctx); err != nil {
			break
		}
		l.step()
		l.count("deliveries")
		d.g.saw(m.ID(), m.Body())
		body := string(m.Body())
		d.mu.Lock()
		acked, again := d.acked[body]
		d.acked[body] = acked
		d.mu.Unlock()
		switch {
		case !d.wants(body):
			l.violate(matcherHolds, "%s gets %q", l.name, body)
		case !acked.IsZero() && acked.Before(opened):
			l.violate(ackIsFinal, "%s gets %v, whose acknowledgement was confirmed at %s", l.name, m.ID(), acked.Format("15:04:05.000"))
		case !again && m.DeliveryCount() == 0 && d.durable != "work":
			if m.ID() < newest {
				l.violate(storeOrder, "%s gets %v after %v, both for the first time", l.name, m.ID(), newest)
			}
			newest = m.ID()
		}
		if l.rng.IntN(4) > 0 {
			err = m.Ack()
		} else if err = m.AckSync(l.ctx); err == nil {
			d.mu.Lock()
			d.acked[body] = time.Now()
			d.mu.Unlock()
		}
		err = except(err, unsettled...)
	}
	return except(err, client.ErrForceClosed) // the stream of a dead predecessor may arrive late
}

// unsettled are the errors after which the cluster delivers a message again, if that is necessary.
var unsettled = []error{client.ErrNotOwner, client.ErrEpochChanged, client.ErrConflict, client.ErrFenced}
