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

// worker is a subscriber that settles messages in every way there is. On the durable work, it
// acknowledges jobs in transactions with their results.
type worker struct {
	k       *kinds
	durable uint64
	process uint64
	caller  *caller
	stream  *shift  // the last one that opened
	latest  *shift  // the last one that it dialled
	holder  *holder // nil: it keeps nothing beyond a stream
	done    []job   // for the next transaction

	waits  bool   // for its turn
	member *rival // nil unless it is in a group
}

// shift is one stream of a worker.
type shift struct {
	*conn
	k       *kinds
	sub     *service.Subscription
	epoch   uint16
	term    uint64
	rewinds uint64
	token   uint64 // of its group
	allowance

	// Of a holder.
	holder      *holder
	before      *shift // the stream that it continues
	named       []service.Held
	got         []message.ID // what it has named, and what the leader has delivered
	waited      bool         // for its turn
	heard       bool         // the server has more than its first frame
	interrupted bool         // by the server
	forfeited   bool         // the leader has given it up
}

// job is a delivery.
type job struct {
	on   *shift
	id   message.ID
	grip *grip // nil unless the worker is a holder
}

// tenure names a message under one dispatcher.
type tenure struct {
	term, rewinds uint64
	id            message.ID
}

// holding is the last delivery of a message.
type holding struct {
	by    *shift // nil if the message was given back
	until int64  // the leader may take it back from then on; 0 is never
	entry uint64 // the last one that the leader had applied
}

func (x *worker) connectSoon() { x.k.w.after(ms+x.k.w.draw(20*ms), x.connect) }

func (x *worker) connect() {
	w := x.k.w
	c := x.k.dial()
	if c == nil {
		x.connectSoon()
		return
	}
	w.subscriptions++
	s := &shift{conn: c, k: x.k, epoch: w.epoch}
	s.client.Open(w.creditTerms(false))
	s.sub = &service.Subscription{
		ID: w.subscriptions, Durable: x.durable, Process: x.process, KeepOrder: w.keepsOrder(),
		Deliver: func(d service.Delivery) { x.deliver(s, &d) },
		Ended:   func(perdurepb.Reason) { x.leave(s); c.end(errNotLeader) },
	}
	c.ended = func(error) {
		if s.holder != nil && w.fault(0.1) {
			w.after(w.draw(2*clientTimeout), x.connect)
		} else {
			x.connectSoon()
		}
	}
	x.latest = s
	admit := func(then func()) { then() }
	if x.holder != nil {
		admit = x.holder.introduce(s)
	}
	attach := func(r store.Result, err error) {
		if s.sub.Attach = r.Attach; err != nil || r.Code != store.OK {
			c.end(errNotLeader)
			return
		}
		c.node.call(func(cluster.Now) { x.attach(s) })
	}
	join := func() {
		if x.durable == auditDurable {
			c.node.propose(store.AppendAttach(nil, x.durable, x.process, s.sub.ID), attach)
		} else {
			attach(store.Result{}, nil)
		}
	}
	c.toServer(func() {
		admit(func() {
			if x.waits {
				c.node.call(func(cluster.Now) { x.await(s, join) })
			} else {
				join()
			}
		})
	})
	w.after(clientTimeout, func() {
		if x.stream != s && !c.clientDone {
			c.hangUp(errGone)
		}
	})
}

// attach runs in a turn of the server's group.
func (x *worker) attach(s *shift) {
	n, w := s.node, s.w
	defer n.svc.Unclaim(s.sub)
	d, ok := n.svc.Durable(x.durable)
	if s.serverDone || !ok {
		s.end(errNotLeader)
		return
	}
	s.term, s.rewinds = n.leads, d.Rewinds()
	if x.member != nil {
		if r := n.svc.Roster(x.member.name()); r != nil {
			s.token = r.Token
		}
	}
	credit := w.window()
	if s.resumes() {
		credit = dispatch.Credit{}
	}
	if s.credit = int64(credit.Messages); n.svc.Attach(s.sub, credit) != nil {
		s.end(errNotLeader)
		return
	}
	w.note(n.id, "attach", x.durable, s.sub.ID, s.rewinds)
	x.k.noteRivals(s, d)
	if h := s.holder; h != nil {
		h.arrived(s)
		s.released = func() { n.call(func(now cluster.Now) { x.leave(s); h.end(s, now) }) }
		s.toClient(func() { h.opened(s) })
		return
	}
	s.released = func() {
		n.call(func(cluster.Now) {
			if x.leave(s); x.member == nil && w.chance(0.3) {
				n.svc.Leave(s.sub.ID, nil)
			} else {
				n.svc.Detach(s.sub.ID)
			}
		})
	}
	s.toClient(func() { x.stream = s })
}

// leave records that a stream holds nothing any more.
func (x *worker) leave(s *shift) {
	s.w.note(s.node.id, "detach", x.durable, s.sub.ID, 0)
	if s.holder != nil {
		s.holder.left(s)
	}
	holders := x.k.durables[x.durable].holders
	for at, h := range holders { // the order does not matter
		if h.by == s {
			holders[at] = holding{}
		}
	}
}

// deliver runs in a turn of the leader's group.
func (x *worker) deliver(s *shift, d *service.Delivery) {
	w, a := s.w, x.k.durables[x.durable]
	if s.epoch == w.epoch {
		x.k.checkHandOut(s.node, x.durable, tenure{term: s.term, rewinds: s.rewinds}, d)
	}
	eachID(d, func(id message.ID) {
		w.note(s.node.id, "deliver", x.durable, s.sub.ID, uint64(id))
		if s.spend(); x.member != nil {
			x.member.g.checkJob(s, id)
		} else {
			x.checkHolder(s, id, d.Timeout)
		}
		if s.epoch == w.epoch && s.rewinds == a.rewinds {
			x.k.checkPromise(a, id, s.term, "delivers")
		}
		if s.rewinds >= a.replayed[id] {
			delete(a.unseen, id)
		}
		x.k.dispatched(s, id)
		if s.holder == nil {
			s.toClient(func() {
				s.client.Received(1, 0)
				w.after(w.draw(w.setup.think), func() { x.handle(job{on: s, id: id}) })
			})
			return
		}
		var failed uint32
		if at := slices.IndexFunc(d.Counts, func(c service.Count) bool { return c.ID == id }); at >= 0 {
			failed = d.Counts[at].Ended
		}
		s.toClient(func() { s.holder.receive(s, id, failed) })
	})
}

// checkHolder checks a delivery at the moment of its dispatch, and records its holder.
func (x *worker) checkHolder(s *shift, id message.ID, timeout int64) {
	k, w, a := x.k, s.w, x.k.durables[x.durable]
	if k.current(s.node) { // else the ledger is ahead of this leader
		k.checkDelivery(a, s, id)
	}
	at := tenure{s.term, s.rewinds, id}
	if h := a.holders[at]; h.by != nil && h.entry >= k.resumed {
		if h.until == 0 || w.now < h.until {
			w.judge.Failf("message %v of durable %d has two holders in term %d: subscriptions %d and %d", id, x.durable, s.term, h.by.sub.ID, s.sub.ID)
		}
		w.seen.hit(AckTimedOut)
	}
	h := holding{by: s, entry: s.node.svc.Applied()}
	if timeout > 0 {
		h.until = w.now + timeout
	}
	a.holders[at] = h
}

// checkDelivery checks that a leader may deliver a message now.
func (k *kinds) checkDelivery(a *account, s *shift, id message.ID) {
	wrong := func(why string, with any) {
		k.w.judge.Failf("durable %d delivers message %v %s %v", s.sub.Durable, id, why, with)
	}
	m := k.messages[place{a.store, id}]
	switch failed, pending := a.pending[id]; {
	case !pending:
		wrong("and has only", a.ids())
		return
	case a.paused || k.w.judge.Machine.Suspended:
		wrong("while it is", "paused or suspended")
	case a.next != 0 && id >= a.next:
		wrong("while its replay is at", a.next)
	case !m.DeliverAt.IsZero() && k.w.time < m.DeliverAt.UnixNano():
		wrong("before its time", m.DeliverAt)
	case a.rules.MaxDeliveries > 0 && failed >= a.rules.MaxDeliveries:
		wrong("although its failed deliveries are", failed)
	}
	overtaken, queued := id, false
	ascends := a.unseen[id] && (s.sub.Durable == auditDurable || !k.w.takes && !k.mayBypass(s.sub.Durable, s.term))
	for other, failed := range a.pending { // the order does not matter
		o := k.messages[place{a.store, other}]
		if a.ranks > 0 || (a.condemned[other] != nil || k.trimming(a, k.calendar.entry.raft)) && !a.rules.KeyOrder {
			continue
		}
		if a.rules.KeyOrder {
			if same := m.Key != "" && o.Key == m.Key; same {
				overtaken, queued = min(overtaken, other), queued || other > id
			}
		} else if ascends && other < id && a.unseen[other] && failed == 0 && o.DeliverAt.IsZero() {
			overtaken = min(overtaken, other)
		}
	}
	if queued {
		k.w.seen.hit(KeyQueued)
	}
	if overtaken != id {
		wrong("out of order, before", overtaken)
	}
}

// handle is the application.
func (x *worker) handle(j job) {
	w, r := x.k.w, service.Range{First: j.id, Last: j.id}
	nack := func(how service.Given, delay int64) {
		x.settle(j, service.Settlement{Nacks: []service.Nack{{Range: r, How: how, Delay: delay}}})
	}
	switch {
	case j.on.epoch != w.epoch: // the durable has another lineage
		return
	case j.grip != nil && j.on.holder.grips[j.id] != j.grip: // the client has crashed, or the delivery has ended
	case w.fault(w.setup.forget):
		if w.chance(0.5) {
			nack(service.Extended, 1+w.draw(2*second))
		}
		w.after(w.draw(2*second), func() { x.handle(j) })
		return
	case w.fault(2 * w.setup.nack):
		nack(service.Failed, 0)
	case w.fault(w.setup.delayNack):
		nack(service.Failed, w.draw(1500*ms))
	case w.fault(w.setup.nack / 2):
		if nack(service.Released, 0); x.member != nil && x.durable == workDurable {
			x.member.g.owners[j.id] = ""
		}
	case w.fault(w.setup.nack / 2):
		x.settle(j, service.Settlement{Rejects: []service.Reject{{Range: r, Reason: "poison"}}})
	case x.durable == workDurable:
		x.done = append(x.done, j)
		x.commit()
		return
	case j.grip != nil:
		x.settle(j, service.Settlement{Acks: []service.Range{r}})
	case x.stream.term != 0 && x.stream.rewinds == j.on.rewinds: // a later stream of the same lineage takes it, too
		x.settle(job{on: x.stream, id: j.id}, service.Settlement{Acks: []service.Range{r}})
	}
	j.on.grant()
}

func (s *shift) grant() {
	s.client.Settled(0)
	s.flush(nil)
}

// settle settles one job.
func (x *worker) settle(j job, m service.Settlement) {
	if j.grip != nil {
		j.on.holder.settle(j.grip, m)
	} else {
		x.send(j, m)
	}
}

// send sends a settlement on the stream of a job.
func (x *worker) send(j job, m service.Settlement) {
	s, a := j.on, x.k.durables[x.durable]
	at := tenure{s.term, s.rewinds, j.id}
	s.toServer(func() {
		s.node.call(func(now cluster.Now) {
			s.w.noteText(s.node.id, "settle", x.durable, s.sub.ID, uint64(j.id), wordFor(m))
			switch h := a.holders[at]; {
			case len(m.Acks) > 0:
				a.acked[j.id], a.outs[at] = true, forGood
			case len(m.Rejects) > 0:
				a.rejected[j.id], a.outs[at] = true, forGood
			case h.by != s:
			case m.Nacks[0].How != service.Extended:
				a.holders[at] = holding{}
				if m.Nacks[0].How == service.Released && (h.until == 0 || s.w.now < h.until) {
					a.ended(at) // the log tells when other deliveries end
				} else if m.Nacks[0].Delay > 0 && s.holder == nil {
					a.outs[at]++ // only this leader may know the delay
				}
			case h.until > s.w.now:
				h.until = s.w.now + m.Nacks[0].Delay
				a.holders[at] = h
			}
			s.node.svc.Settle(s.sub.ID, m, now)
		})
	})
}

// commit publishes the results of the finished jobs, and acknowledges the jobs. If that is refused
// or its outcome is unknown, it gives them back.
func (x *worker) commit() {
	x.done = slices.DeleteFunc(x.done, func(j job) bool { return j.on.epoch != x.k.w.epoch })
	if len(x.done) == 0 || !x.caller.idle() {
		return
	}
	jobs, t, once := x.done, x.k.transaction(), map[message.ID]bool{}
	x.done = nil
	var results []message.Message
	for _, j := range jobs {
		if !once[j.id] {
			once[j.id] = true
			results = append(results, numbered(numberOf(&x.k.messages[place{jobStore, j.id}].Message)))
			t.settle(x.durable, j.id)
			t.Settles[len(t.Settles)-1].Strict = x.k.w.opts.Mutant != LaxTransaction
		}
	}
	if x.member != nil {
		t.Fences = x.member.fence(jobs[0].on.token)
	}
	t.post(resultStore, 0, results...)
	x.caller.call(t, func(r store.Result, _ bool) {
		for _, j := range jobs {
			if r.Code != store.OK {
				x.settle(j, service.Settlement{Nacks: []service.Nack{{Range: service.Range{First: j.id, Last: j.id}}}})
			} else if j.grip != nil {
				j.on.holder.release(j.grip)
			}
			j.on.grant()
		}
		x.commit()
	})
}

// wordFor describes the settlement of one job.
func wordFor(m service.Settlement) string {
	switch {
	case len(m.Acks) > 0:
		return "ack"
	case len(m.Rejects) > 0:
		return "reject"
	}
	return [...]string{service.Failed: "nack", service.Released: "release", service.Extended: "extend"}[m.Nacks[0].How]
}
