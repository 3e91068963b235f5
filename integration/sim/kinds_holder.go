package sim

import (
	"maps"
	"math"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/internal/flow"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// holder is the part of a worker that keeps messages from one stream to the next, with the protocol of
// package client. It names them when it returns, repeats its open settlements, and then grants credit.
// Some holders return late, and some crash. kinds_custody.go has the checks.
type holder struct {
	*worker
	id, streams uint64
	grips       map[message.ID]*grip
	open        *shift // the last stream that has opened; nil before the first one
	standing
}

// grip is a delivery that the client has.
type grip struct {
	id      message.ID
	failed  uint32
	begun   bool                // else it is in the queue
	settled *service.Settlement // and not answered yet
}

func (k *kinds) newHolder(x *worker) *holder {
	h := &holder{worker: x, id: k.w.rng.Uint64() | 1, grips: map[message.ID]*grip{}}
	k.holders = append(k.holders, h)
	return h
}

// hire starts a worker. In runs with holders, few workers are of the previous release.
func (k *kinds) hire(x *worker) {
	if x.k, x.process, x.caller = k, k.w.rng.Uint64(), k.newCaller(); k.w.keeps && k.w.chance(0.92) {
		x.holder = k.newHolder(x)
	}
	k.credits.workers = append(k.credits.workers, x)
	x.connectSoon()
}

// disturb lets a server interrupt the stream of a holder, or its client crash.
func (k *kinds) disturb() {
	w := k.w
	if len(k.holders) == 0 {
		return
	}
	h := k.holders[w.rng.IntN(len(k.holders))]
	switch s := h.latest; {
	case s == nil:
	case w.fault(2 * w.setup.cutStream):
		s.toServer(func() {
			w.seen.hit(StreamInterrupted)
			s.interrupted = true
			s.end(errGone)
		})
	case w.fault(w.setup.silentDeath):
		h.crash(s)
	}
}

// crash replaces the client by one that knows nothing. The old holder never returns.
func (h *holder) crash(s *shift) {
	k, w := h.k, s.w
	w.note(0, "crash of holder", h.durable, h.id, 0)
	w.seen.hit(HolderCrashed)
	h.forfeit()
	clear(h.grips)
	k.holders, k.crashed = slices.DeleteFunc(k.holders, func(o *holder) bool { return o == h }), append(k.crashed, h)
	h.worker.holder, h.process, h.done = k.newHolder(h.worker), w.rng.Uint64(), nil
	if !s.clientDone {
		s.lost = true
		w.after(w.draw(clientTimeout), s.serverEnds)
		s.clientEnds(errGone)
	}
}

// names returns what the client says on a new stream.
func (h *holder) names() (held []service.Held) {
	for _, id := range slices.Sorted(maps.Keys(h.grips)) {
		g := h.grips[id]
		named := service.Held{Range: service.Range{First: id, Last: id}, Failed: g.failed}
		switch m := g.settled; {
		case !g.begun, m != nil && len(m.Nacks) > 0 && m.Nacks[0].How == service.Released:
			delete(h.grips, id)
			continue
		case m != nil && len(m.Acks) > 0:
			named.Failed = math.MaxUint32
		}
		held = append(held, named)
	}
	if h.k.w.opts.Mutant == ForgetHeld {
		return nil
	}
	return held
}

// introduce prepares a stream at the client. The function that it returns runs first at the server. It
// ends the earlier streams of the holder, and calls then if this one may continue.
func (h *holder) introduce(s *shift) func(then func()) {
	h.streams++
	s.holder, s.before, s.named = h, h.open, h.names()
	s.sub.Holder, s.sub.Stream = h.id, h.streams
	return func(then func()) {
		s.node.call(func(now cluster.Now) {
			if s.node.svc.Supersede(s.sub, nil, now) != nil {
				s.end(errNotLeader)
				return
			}
			s.node.aside(then)
		})
	}
}

// resumes decides at the server whether the named ids still mean the same deliveries, as server/internal/rpc/messaging/resume.go does.
func (s *shift) resumes() bool {
	b := s.before
	if b == nil || s.waited || b.epoch != s.epoch || b.rewinds != s.rewinds || b.token != s.token {
		return false
	}
	s.sub.Resumes, s.sub.Held = true, s.named
	return true
}

// opened begins a stream at the client.
func (h *holder) opened(s *shift) {
	if b := h.open; b != nil && b.epoch == s.epoch && b.term > s.term {
		s.hangUp(errNotLeader)
		return
	}
	h.stream, h.open = s, s
	s.toServer(func() { s.heard = true })
	if !s.sub.Resumes {
		clear(h.grips)
		return
	}
	if s.sub.Kept > 0 {
		s.w.seen.hit(HolderReturned)
	}
	for _, id := range slices.Sorted(maps.Keys(h.grips)) {
		if g := h.grips[id]; g.settled != nil {
			h.settle(g, *g.settled)
		}
	}
	s.client.Open(s.w.creditTerms(true))
	s.flush(nil)
}

// creditTerms returns what the stream of a worker begins with. A worker counts only the messages of its present stream.
func (w *world) creditTerms(resumed bool) flow.Terms {
	return flow.Terms{Prefetch: int(w.window().Messages), Bytes: w.window().Bytes, Idle: resumed, Resumed: resumed}
}

// window returns the credit of a worker.
func (w *world) window() dispatch.Credit {
	return dispatch.Credit{Messages: 5 + w.setup.credit, Bytes: 1 << 30}
}

// receive queues a delivery at the client, unless the program still has that message.
func (h *holder) receive(s *shift, id message.ID, failed uint32) {
	w := s.w
	s.client.Received(1, 0)
	if s.forfeited {
		h.dispute(id)
	}
	if g := h.grips[id]; g != nil && g.settled == nil {
		g.failed = max(g.failed, failed)
		s.grant()
		return
	}
	g := &grip{id: id, failed: failed}
	h.grips[id] = g
	w.after(w.draw(w.setup.think), func() {
		if h.grips[id] == g && !s.clientDone {
			g.begun = true
			h.checkCustody(id)
			w.after(w.draw(w.setup.think), func() { h.handle(job{s, id, g}) })
		}
	})
}

// settle sends a settlement on the present stream, and keeps it until it has an answer.
func (h *holder) settle(g *grip, m service.Settlement) {
	if h.grips[g.id] != g {
		return
	}
	if len(m.Nacks) > 0 && m.Nacks[0].How == service.Extended {
		h.k.extended(h.durable, g.id)
	} else {
		s, kept := h.open, m
		if g.settled == nil && len(m.Acks) == 0 && (len(m.Nacks) == 0 || m.Nacks[0].How == service.Failed) {
			h.k.mayFail(h.durable, g.id)
		}
		g.settled = &kept
		m.Done = func(_, lost bool) {
			s.toClient(func() {
				if lost {
					s.hangUp(errGone)
				} else {
					h.release(g)
				}
			})
		}
	}
	h.send(job{on: h.open, id: g.id}, m)
}

// release forgets a delivery that has ended.
func (h *holder) release(g *grip) {
	if h.grips[g.id] == g {
		delete(h.grips, g.id)
	}
}

// end removes the subscriber after its stream has ended, as server/internal/rpc/messaging/resume.go does. It runs in a turn of the group.
func (h *holder) end(s *shift, now cluster.Now) {
	svc, w := s.node.svc, s.w
	if svc.Subscription(s.sub.ID) == nil {
		return
	}
	if s.interrupted || s.sub.Resumes && !s.heard {
		if w.opts.Mutant == DropInterrupted {
			svc.Detach(s.sub.ID)
		}
		svc.Await(s.sub.ID, now)
		return
	}
	h.lost(s, svc.Held(s.sub.ID) == 1)
	if w.chance(0.3) {
		svc.Lose(s.sub.ID)
	} else {
		svc.Detach(s.sub.ID)
	}
}

// strayHolder describes a holder that a durable lists although its client has ended.
func (k *kinds) strayHolder(leader *node) (why string) {
	leader.svc.Durables(0, func(d store.Durable) bool {
		for _, id := range d.Holders() {
			if !slices.ContainsFunc(k.holders, func(h *holder) bool { return h.id == id }) {
				why = "durable " + d.Name() + " lists a holder that has crashed"
			}
		}
		return why == ""
	})
	return why
}
