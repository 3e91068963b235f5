package sim

import (
	"fmt"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// mostPublished is the size of the largest batch, and the lowest limit. So each batch fits behind an empty backlog.
const mostPublished = 4

// refusals has the event of each store whose limit can refuse a publisher.
var refusals = map[uint64]Event{orderStore: DurableRefused, taskStore: TemplateRefused, historyStore: RetentionRefused, outgoingStore: BacklogRefused}

// publish publishes a batch to some store, or puts values into one of the maps. Both maps have the same keys.
func (d *defaults) publish(p *caller) {
	w, t := d.w, d.transaction()
	to := w.definition.Stores[w.rng.IntN(goodsStore)]
	batch := make([]message.Message, 1+w.rng.IntN(mostPublished))
	for i := range batch {
		w.numbers++
		batch[i] = numbered(w.numbers)
		batch[i].Key = fmt.Sprint("key-", w.rng.IntN(20))
	}
	t.post(to.Id, 0, batch...)
	if to.Id == goodsStore {
		t.Posts[0].Map = to.Durables[w.rng.IntN(len(to.Durables))].Id
	}
	p.call(t, func(r store.Result, known bool) {
		refusal, limited := refusals[to.Id]
		switch {
		case !known, r.Code == store.OK:
		case r.Code == store.StoreFull && limited:
			w.seen.hit(refusal)
		default:
			w.judge.Failf("store %s answers a publish with %v: %s", to.Name, r.Code, r.Detail)
		}
	})
}

// forward plays a slow link. The destination takes the oldest messages of the backlog, and the leader settles them.
func (d *defaults) forward() {
	n := d.w.serving()
	if n == nil {
		return
	}
	n.call(func(cluster.Now) {
		o, ok := n.svc.Outlet(outgoingStore, linkDestination)
		if !ok || o.Pending().Len() == 0 {
			return
		}
		first, count, _ := o.Pending().NextRun(0)
		last := first + message.ID(d.w.rng.Uint64N(count))
		for id := first; id <= last; id++ {
			d.finished[owed{linkDestination, id}] = true
		}
		settle := &statepb.SettleLink{Durable: o.ID(), Branch: o.PositionOf(last).Branch, Id: uint64(last), Load: n.svc.LastLoad()}
		n.aside(func() { n.propose(store.AppendSettleLink(nil, settle), func(store.Result, error) {}) })
	})
}

// consumer is a slow subscriber of a shared durable. It acknowledges, returns and rejects messages.
type consumer struct {
	d       *defaults
	durable *statepb.Durable
	process uint64
}

func (x *consumer) connectSoon() { x.d.w.after(ms+x.d.w.draw(20*ms), x.connect) }

func (x *consumer) connect() {
	w, c := x.d.w, x.d.dial()
	if c == nil {
		x.connectSoon()
		return
	}
	c.ended = func(error) { x.connectSoon() }
	w.subscriptions++
	sub := &service.Subscription{ID: w.subscriptions, Durable: x.durable.Id, Process: x.process, Ended: func(perdurepb.Reason) { c.end(errNotLeader) }}
	sub.Deliver = func(d service.Delivery) {
		eachID(&d, func(id message.ID) {
			c.toClient(func() { w.after(x.thinks(), func() { x.handle(c, sub.ID, id) }) })
		})
	}
	opened := false
	c.toServer(func() {
		c.node.call(func(cluster.Now) {
			if c.serverDone || c.node.svc.Attach(sub, dispatch.Credit{Messages: 2, Bytes: 1 << 30}) != nil {
				c.end(errNotLeader)
				return
			}
			c.released = func() { c.node.call(func(cluster.Now) { c.node.svc.Detach(sub.ID) }) }
			c.toClient(func() { opened = true })
		})
	})
	w.after(clientTimeout, func() {
		if !opened && !c.clientDone {
			c.hangUp(errGone)
		}
	})
}

// thinks returns how long a message takes. Until the faults end, the consumer is slower than the publishers.
func (x *consumer) thinks() int64 {
	if x.d.w.healed {
		return ms
	}
	return x.d.w.draw(100 * ms)
}

// handle settles a message on the stream that has brought it.
func (x *consumer) handle(c *conn, subscription uint64, id message.ID) {
	w, r := x.d.w, service.Range{First: id, Last: id}
	var m service.Settlement
	switch {
	case w.fault(0.1):
		m.Rejects = []service.Reject{{Range: r, Reason: "poison"}}
	case w.fault(0.25):
		m.Nacks = []service.Nack{{Range: r, How: service.Failed}}
	default:
		m.Acks = []service.Range{r}
	}
	c.toServer(func() {
		c.node.call(func(now cluster.Now) {
			w.noteText(c.node.id, "settle", x.durable.Id, subscription, uint64(id), wordFor(m))
			if len(m.Acks) > 0 {
				x.d.finished[owed{x.durable.Name, id}] = true
			}
			c.node.svc.Settle(subscription, m, now)
			c.node.svc.Grant(subscription, dispatch.Credit{Messages: 1})
		})
	})
}
