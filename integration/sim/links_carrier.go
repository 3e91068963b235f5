package sim

import (
	"errors"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/forward"
)

// carrier drives the sender of one outlet for one leader, as package server/internal/rpc/link does.
type carrier struct {
	*forward.Sender
	pair
	x      *wan
	home   *siteCluster
	m      *store.Machine // of that leader
	source uint64

	peer        *siteCluster // to which the stream leads; nil if there is none
	stream      int
	broken      bool  // the stream has ended, and the carrier does not know that yet
	there, back int64 // when the last command and the last answer arrive
	awake, over bool
	notBefore   int64
}

func newCarrier(c *siteCluster, p pair) *carrier {
	k := &carrier{Sender: forward.NewSender(p.from.id, p.to.name), pair: p, x: c.x, home: c, m: c.m, source: p.from.id}
	c.x.everyCarrier = append(c.x.everyCarrier, k)
	k.wake()
	return k
}

// hangUp ends the streams that lead to a cluster. Their carriers notice that a little later.
func (x *wan) hangUp(c *siteCluster) {
	for _, k := range x.everyCarrier {
		if k.peer == c && !k.over {
			k.stream++
			stream := k.stream
			x.after(x.draw(50*ms), func() {
				if k.stream == stream {
					k.peer = nil
					k.wake()
				}
			})
			k.broken = true
		}
	}
}

func (k *carrier) wake() {
	if !k.awake && !k.over {
		k.awake = true
		k.x.after(max(0, k.notBefore-k.x.now)+k.x.draw(2*ms), k.turn)
	}
}

func (k *carrier) pause(d int64) {
	k.notBefore = k.x.now + d
	k.wake()
}

func (k *carrier) turn() {
	x := k.x
	k.awake = false
	if _, ok := k.m.Store(k.source); !ok || k.over {
		k.over = true
		return
	}
	if k.peer == nil {
		if x.cutUntil > x.now {
			k.pause(x.cutUntil - x.now)
			return
		}
		k.peer, k.stream, k.broken = k.to.home, k.stream+1, false
		k.Open(k.to.id)
	}
	step := k.Next(k.m)
	k.tell(step.Event)
	if step.Command != nil {
		k.propose(step.Command)
	}
	if len(step.Parcels) > 0 && !k.home.ended && x.opts.Faults != NoFaults && x.fault(0.01) {
		k.home.compact()
	}
	for i := range step.Parcels {
		command, err := step.Parcels[i].Append(nil, k.home.Command)
		if err != nil {
			if !errors.Is(err, cluster.ErrCollected) {
				x.judge.Check(err)
			}
			x.seen.hit(LinkBatchMoved)
			k.Retry(len(step.Parcels) - i)
			k.wake()
			break
		}
		k.send(x.markBelated(command))
	}
	if step.Stall != nil {
		k.pause(100 * ms)
	} else if step.More {
		k.wake()
	}
}

// propose commits a command at the source. It may be late, and its outcome may be unknown.
func (k *carrier) propose(command []byte) {
	x := k.x
	x.after(x.draw(30*ms), func() {
		if k.m == k.home.m && !k.home.ended && (x.opts.Faults == NoFaults || !x.fault(0.05)) {
			k.tell(k.Applied(k.home.apply(command), nil))
		} else {
			k.Applied(store.Result{}, cluster.ErrNotLeader)
			x.late(k.home, command)
		}
		k.wake()
	})
}

// late may commit a command that its proposer has given up.
func (x *wan) late(c *siteCluster, command []byte) {
	if x.fault(0.5) {
		x.after(x.draw(lateness), func() {
			if !c.ended && c.apply(command).Code == store.Stale {
				x.seen.hit(LinkCommandLate)
			}
		})
	}
}

// marksBelated reports whether some batches of this run cross as recovered messages do. They too must arrive once, and in order.
func (x *wan) marksBelated() bool { return x.opts.Mutant == "" && x.opts.Seed%3 == 0 }

// markBelated may give a Forward that mark. A hub passes it on by itself.
func (x *wan) markBelated(command []byte) []byte {
	f, _ := store.DecodeForward(command)
	if !x.marksBelated() || f.Belated || len(f.Batch) == 0 || !x.chance(0.2) {
		return command
	}
	f.Belated, f.Resent = true, x.chance(0.3)
	return store.AppendForward(nil, f)
}

// send carries a command to the destination, and the answer back.
func (k *carrier) send(command []byte) {
	x, stream, peer := k.x, k.stream, k.peer
	if k.broken {
		return
	}
	k.there = max(k.there, x.now+5*ms+x.draw(20*ms))
	x.after(k.there-x.now, func() {
		if k.stream != stream {
			x.late(peer, command)
			return
		}
		answer := k.deliver(peer, command)
		k.back = max(k.back, x.now+5*ms+x.draw(20*ms))
		x.after(k.back-x.now, func() {
			if k.stream != stream {
				return
			}
			if k.Answered(answer) != nil {
				x.seen.hit(LinkRefused)
				k.notBefore = x.now + 50*ms
			}
			k.wake()
		})
	})
}

// deliver commits a Forward at the destination, with the planted bug.
func (k *carrier) deliver(peer *siteCluster, command []byte) forward.Answer {
	mutant := k.x.opts.Mutant
	o, ok := k.m.Outlet(k.source, k.to.name)
	if !ok || mutant.Workload() != Links {
		return forward.AnswerOf(peer.apply(command))
	}
	f, _ := store.DecodeForward(command)
	if mutant != OtherLineage { // origins would hide a missing position
		f.Origin = store.Origin{}
	}
	if mutant == NoOrigin {
		return forward.AnswerOf(peer.apply(store.AppendForward(nil, f)))
	}
	answer := forward.AnswerOf(peer.apply(store.AppendForward(nil, store.Forward{Store: f.Store, From: f.From})))
	last := store.Positions(answer.Positions).Last()
	switch {
	case len(f.Batch) == 0 && mutant == NoPosition:
		answer.Positions = []store.Position{o.PositionOf(o.Confirmed())}
		return answer
	case len(f.Batch) == 0:
		answer.Positions = []store.Position{{Branch: o.PositionOf(^message.ID(0)).Branch, ID: last.ID}}
		return answer
	case mutant == NoPosition:
		f.After, f.Last.Branch = last, k.x.nextID()
	case f.After.ID == last.ID:
		f.After = last
	}
	return forward.AnswerOf(peer.apply(store.AppendForward(nil, f)))
}

// tell counts an event for the operator.
func (k *carrier) tell(e *forward.Event) {
	switch {
	case e == nil:
		return
	case !k.x.rewritten:
		k.x.judge.Failf("no store has lost anything, but the link from %s to %s says: %v", k.from.name, k.to.name, e)
	case e.Kind == forward.SourceLost:
		k.x.seen.hit(LinkSourceRestored)
	case e.Resent > 0:
		k.x.seen.hit(LinkRewound)
	}
	k.x.noteText(0, "event", 0, 0, 0, e.String())
}
