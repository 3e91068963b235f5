package sim

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (
	verbAck     = perdurepb.LeaseSettlement_VERB_ACK
	verbNack    = perdurepb.LeaseSettlement_VERB_NACK
	verbRelease = perdurepb.LeaseSettlement_VERB_RELEASE
	verbExtend  = perdurepb.LeaseSettlement_VERB_EXTEND
	verbReject  = perdurepb.LeaseSettlement_VERB_REJECT
)

// taker takes messages under leases, with the protocol of package client. It settles them through any taker of
// its durable, and forgets some. kinds_taker_promise.go has the checks.
type taker struct {
	k         *kinds
	durable   uint64
	caller    *caller
	line      *line      // nil unless a stream is open
	asking    *promise   // of the take that has no answer
	abandoned []uint64   // leases, until a leader confirms that
	unsettled []*receipt // the same
	jobs      int        // that the program has
	deadUntil int64
}

// line is one stream of a taker.
type line struct {
	*conn
	taker         *service.Taker
	epoch         uint16
	term, rewinds uint64
	unanswered    []uint64 // at the server
}

// receipt is a settlement of one message.
type receipt struct {
	service.Receipts
	of    *promise
	since moment // when it was first sent
}

func (k *kinds) hireTaker(durable uint64) {
	x := &taker{k: k, durable: durable, caller: k.newCaller()}
	k.takers = append(k.takers, x)
	x.connectSoon()
}

func (x *taker) connectSoon() { x.k.w.after(ms+x.k.w.draw(20*ms), x.connect) }

func (x *taker) connect() {
	w, c := x.k.w, x.k.dial()
	if c == nil {
		x.connectSoon()
		return
	}
	l := &line{conn: c, epoch: w.epoch}
	c.ended = func(error) {
		x.line = nil
		x.giveUp()
		x.connectSoon()
	}
	c.toServer(func() { c.node.call(func(cluster.Now) { x.attach(l) }) })
	w.after(clientTimeout, func() {
		if x.line != l && !c.clientDone {
			c.hangUp(errGone)
		}
	})
}

// attach runs in a turn of the server's group.
func (x *taker) attach(l *line) {
	n := l.node
	d, ok := n.svc.Durable(x.durable)
	if ok && !d.Leasing() && n.leads != 0 && !n.svc.Suspended() {
		command := store.AppendLease(nil, x.durable, 0, nil)
		if n.svc.Level() < store.LevelLeases {
			command = store.AppendRaise(nil, store.LevelLeases)
		}
		n.w.tally(command).proposed += 1 << 20 // services issue the same commands
		n.aside(func() { n.propose(command, func(store.Result, error) {}) })
	}
	l.taker = &service.Taker{
		Durable: x.durable, Answer: func(a service.Answer) { x.answer(l, &a) },
		Ended: func(perdurepb.Reason) { l.end(errNotLeader) },
		Served: func(d service.Delivery) {
			if l.epoch == l.w.epoch {
				x.k.checkHandOut(n, x.durable, tenure{term: l.term, rewinds: l.rewinds}, &d)
			}
		},
	}
	if l.serverDone || !ok || !d.Leasing() || n.svc.OpenTaker(l.taker) != nil {
		l.end(errNotLeader)
		return
	}
	l.term, l.rewinds = n.leads, d.Rewinds()
	l.released = func() { n.call(func(cluster.Now) { n.svc.CloseTaker(l.taker, l.unanswered) }) }
	l.toClient(func() {
		x.line = l
		x.abandon()
		for _, r := range x.unsettled {
			x.send(r)
		}
		x.take()
	})
}

// call sends a frame on the open stream. done runs at the client.
func (x *taker) call(c service.Call, done func(refusals []byte)) {
	l := x.line
	if done != nil {
		c.Done = func(refusals []byte) { l.toClient(func() { done(refusals) }) }
	}
	l.toServer(func() {
		for _, k := range c.Takes {
			l.unanswered = append(l.unanswered, k.Lease)
		}
		l.node.call(func(now cluster.Now) {
			x.k.received(x.durable, l, &c)
			l.node.svc.Call(l.taker, c, now)
		})
	})
}

// take asks for messages, unless the program has enough. Some takes end early.
func (x *taker) take() {
	w, l := x.k.w, x.line
	if l == nil || x.asking != nil || x.jobs > 10 || w.now < x.deadUntil {
		return
	}
	p := &promise{lease: 1<<63 | w.rng.Uint64(), time: 200*ms + w.draw(2*second), since: w.moment(), epoch: l.epoch, term: l.term, rewinds: l.rewinds}
	if x.asking = p; x.k.sharedWithHolder(x.durable) && w.fault(w.setup.lapse/3) {
		p.time, p.forgotten = 20*ms+w.draw(100*ms), true
	}
	k := service.Take{Lease: p.lease, Credit: dispatch.Credit{Messages: 1 + w.rng.Uint64N(8), Bytes: 1 << 20}, For: p.time}
	k.Client = p.lease % 4 // unknown, or one of three that have leases of several durables
	if w.opts.Mutant == ShortLease {
		k.For /= 4
	}
	x.call(service.Call{Takes: []service.Take{k}}, nil)
	if w.fault(0.3) {
		w.after(w.draw(50*ms), func() {
			switch {
			case x.asking != p:
			case w.chance(0.5):
				x.call(service.Call{Hurry: []uint64{p.lease}}, nil)
			default:
				x.giveUp()
				x.abandon()
				x.take()
			}
		})
	}
}

// giveUp ends the take that has no answer.
func (x *taker) giveUp() {
	if x.asking != nil {
		x.abandoned, x.asking = append(x.abandoned, x.asking.lease), nil
	}
}

func (x *taker) abandon() {
	leases := slices.Clone(x.abandoned)
	x.call(service.Call{Abandon: leases}, func([]byte) {
		x.abandoned = slices.DeleteFunc(x.abandoned, func(lease uint64) bool { return slices.Contains(leases, lease) })
	})
}

// answer runs in a turn of the leader's group.
func (x *taker) answer(l *line, a *service.Answer) {
	w := l.w
	var ids []message.ID
	for i := range a.Deliveries {
		eachID(&a.Deliveries[i], func(id message.ID) {
			w.note(l.node.id, "lease", x.durable, a.Lease, uint64(id))
			x.k.checkLeased(x.durable, l, id)
			ids = append(ids, id)
		})
	}
	if !l.serverDone {
		l.unanswered = slices.DeleteFunc(l.unanswered, func(lease uint64) bool { return lease == a.Lease })
	}
	l.toClient(func() {
		p := x.asking
		if p == nil || p.lease != a.Lease {
			return
		}
		x.asking = nil
		for _, id := range ids {
			mine := *p
			x.k.promised(x.durable, id, &mine)
			x.jobs++
			w.after(w.draw(w.setup.think), func() { x.handle(id, &mine) })
		}
		switch {
		case a.Refused != nil:
			w.after(w.draw(200*ms), x.take)
		case p.forgotten: // a subscriber shall get the messages
			x.deadUntil = w.now + p.time + dispatch.TimeoutStep
			w.after(x.deadUntil-w.now, x.take)
		default:
			x.take()
		}
	})
}

// handle is the application.
func (x *taker) handle(id message.ID, p *promise) {
	w := x.k.w
	settle := func(verb service.Verb, time int64) {
		r := &receipt{of: p, since: w.moment(), Receipts: service.Receipts{Range: service.Range{First: id, Last: id}, Lease: p.lease, Verb: verb, Time: time}}
		p.given = p.given || verb != verbAck && verb != verbExtend
		peers := slices.DeleteFunc(slices.Clone(x.k.takers), func(o *taker) bool { return o.durable != x.durable })
		by := peers[w.rng.IntN(len(peers))]
		by.unsettled = append(by.unsettled, r)
		by.send(r)
	}
	switch {
	case p.epoch != w.epoch, p.forgotten, w.fault(0.03): // the program dies
	case w.fault(0.15): // it takes long
		if w.chance(0.7) {
			settle(verbExtend, p.time)
		}
		w.after(w.draw(p.time), func() { x.handle(id, p) })
		return
	case w.fault(2 * w.setup.nack):
		settle(verbNack, 0)
	case w.fault(w.setup.delayNack):
		settle(verbNack, w.draw(1500*ms))
	case w.fault(w.setup.nack):
		settle(verbRelease, 0)
	case w.fault(w.setup.nack / 2):
		settle(verbReject, 0)
	case x.durable == workDurable:
		t := x.k.transaction()
		t.settle(x.durable, id)
		t.post(resultStore, 0, numbered(numberOf(&x.k.messages[place{jobStore, id}].Message)))
		x.caller.call(t, func(store.Result, bool) { x.jobs--; x.take() })
		return
	default:
		settle(verbAck, 0)
	}
	x.jobs--
	x.take()
}

// send sends a settlement if a stream is open.
func (x *taker) send(r *receipt) {
	l := x.line
	if l == nil {
		return
	}
	m := r.Receipts
	m.Foreign = r.of.epoch != l.epoch || r.of.rewinds != l.rewinds
	x.call(service.Call{Receipts: []service.Receipts{m}}, func(refusals []byte) {
		x.unsettled = slices.DeleteFunc(x.unsettled, func(o *receipt) bool { return o == r })
		x.k.checkResult(x.durable, r, refusals)
	})
}
