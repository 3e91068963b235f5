package chaos

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// keyed has workers on a durable with key_order. A message comes only after the acknowledgement of the one
// before it, of the same key.
var keyed = workload{
	name:   "keyed",
	stores: []store{{name: "keyed", mayLimit: true, keys: "durables: [{name: work, type: shared, key_order: true, prefetch: 8}]"}},
	drains: []string{"keyed/work"},
	start: func(r *run) checks {
		k := newKeys(r.ledger("keyed"))
		r.sources("keyed-publisher", 2, k.g.publisher(150*time.Millisecond, func(l *life) *message.Message { return withKey(l, k.g, 5) }))
		r.sinks("keyed-worker", 3, k.work)
		return checks{final: func() { k.check(r) }}
	},
}

type keys struct {
	g    *ledger
	mu   sync.Mutex
	seen map[message.ID]*handling
}

// handling has the first delivery of a message, and the first attempt to acknowledge it.
type handling struct {
	key          string
	began, acked time.Time
}

func newKeys(g *ledger) *keys { return &keys{g: g, seen: map[message.ID]*handling{}} }

func (k *keys) work(l *life) error {
	s, err := l.c.Subscribe(l.ctx, k.g.store, client.Durable("work"))
	for err == nil {
		var d client.Delivery
		if d, err = s.Receive(l.ctx); err != nil {
			break
		}
		k.g.saw(d.ID(), d.Body())
		k.came(d.ID(), string(d.Body()))
		l.every(30 * time.Millisecond)
		k.acknowledges(d.ID())
		l.step()
		err = except(d.Ack(), unsettled...)
	}
	return err
}

// came records a delivery.
func (k *keys) came(id message.ID, body string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.seen[id] == nil {
		k.seen[id] = &handling{key: keyOf(body), began: time.Now()}
	}
}

// acknowledges records that a worker is about to acknowledge a message.
func (k *keys) acknowledges(id message.ID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if h := k.seen[id]; h.acked.IsZero() {
		h.acked = time.Now()
	}
}

func (k *keys) check(r *run) {
	if text := lacking(k.g.confirmed(time.Now()), func(w write) bool { return w.id == 0 || k.seen[w.id] != nil }); text != "" {
		r.violate(noLoss, "durable work of store %s has not delivered %s", k.g.store, text)
	}
	previous := map[string]message.ID{}
	for _, id := range slices.Sorted(maps.Keys(k.seen)) {
		h := k.seen[id]
		if before := k.seen[previous[h.key]]; before != nil && (before.acked.IsZero() || h.began.Before(before.acked)) {
			r.violate(keyOrder, "%v of key %s of store %s came at %s, before the acknowledgement of %v",
				id, h.key, k.g.store, h.began.Format("15:04:05.000"), previous[h.key])
		}
		previous[h.key] = id
	}
}
