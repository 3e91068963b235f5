package store

import (
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// A program that has handled the messages up to 4 asks for the rest. If the store retains only those from 901 on, a replay
// that begins there leaves the program without 896 messages, and it cannot tell, because ids may jump.
//
// So a leader asks [Machine.Reach] before it proposes a replay. The invariant: a start is refused unless the store
// can account for all that is missing behind it. The store only counts what it has dropped, so in doubt the start is gone.

// mostAhead is how far the time of a start may lie ahead of the cluster's, because the clocks of clients differ.
const mostAhead = time.Minute

// Reach says whether a store has the start of a replay.
type Reach struct {
	Gone  bool       // the store no longer retains messages from that start on
	Ahead bool       // the start is behind the next message
	First message.ID // the first retained message, or the next id

	// These belong into the start of the command, so that the machine notices a drop before it.
	Needs   message.ID // the first retained message from the start on, or the next id
	Dropped uint64
}

// Reach judges a start. The retention's time has dropped no message that was stored after covered. A store without
// retention has every start, because the machine refuses its replays for that reason.
func (m *Machine) Reach(v Store, start *statepb.Start, covered, now time.Time) Reach {
	all := m.retained(v.s)
	if all == nil {
		return Reach{}
	}
	r := Reach{First: m.firstRetained(v.s, 0), Needs: m.firstRetained(v.s, v.s.position(start)), Dropped: all.outlived()}
	expired, discarded := Durable{all}.Dropped(Expired), Durable{all}.Dropped(Discarded)
	if id := message.ID(start.GetId()); id != 0 {
		id = v.pastForks(id)
		// Without these, the ids before the first one belong to messages from before the retention.
		skips := Durable{all}.Dropped(Purged) > 0 || v.HasIndependentMaps() || id.Epoch() != r.First.Epoch()
		r.Ahead = id > v.s.last()+1
		r.Gone = id < r.First && (expired+discarded > 0 || !skips)
		return r
	}
	at := time.Unix(0, start.GetTime())
	r.Ahead = at.After(now.Add(mostAhead))
	if stamp := v.Stamp(r.First); stamp == 0 || start.GetTime() < stamp {
		aged := expired > 0 && at.Before(covered)
		r.Gone = aged || discarded > 0 && stamp != 0
	}
	return r
}

// pastForks returns the first id after the forks that have jumped over id, or id itself.
func (v Store) pastForks(id message.ID) message.ID {
	for v.Lost(id) {
		f, known := v.ForkAfter(id.Epoch())
		if !known {
			break
		}
		id = message.MakeID(f.Epoch, 1)
	}
	return id
}

// ReplayLeft returns how many retained messages the replay of a durable has still to look at. It is 0 only if none is under way.
func (m *Machine) ReplayLeft(v Durable) uint64 {
	if !v.d.replaying() {
		return 0
	}
	all, r := m.retained(v.d.store), v.d.ext.record.replay
	if all == nil {
		return 1
	}
	return max(all.pending.Count(r.next, r.end), 1)
}
