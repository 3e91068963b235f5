package store

import "slices"

// A full store or durable makes publishers wait, or fail. The status must name it, also after the last publisher has given up. Its size
// alone does not tell: a large message may lack room where small ones have some, and a batch may be too large for an empty durable.
//
// So each replica remembers a refusal with what the refuser held then. That is not a part of the state. The invariant: a refusal stands
// while nothing has changed there, or while refusals keep coming. For example, a durable refuses the 11th message, and the publisher
// exits. The refusal stands until a message is acknowledged, or the limit is raised.

const (
	// refusalGap is the longest time between two tries of a waiting client or link, in nanoseconds.
	refusalGap = 3e9
	// maxRefusals bounds the refusals that a store remembers. A further one replaces the oldest.
	maxRefusals = 8
)

// refused is the last refusal of a store, or of one of its durables.
type refused struct {
	durable     uint64 // 0: the store itself
	first, last int64  // T of the refusals that have followed each other within refusalGap
	then        fill
}

// fill changes whenever the room of a store or a durable does.
type fill struct {
	held, limits volume
	gained       uint64 // counts the messages that it has ever taken
	backlog      uint64 // of a store that gives way, whose size stays the same when a durable makes room
}

// fillOf returns the fill of a durable of s, or of s itself for 0. It returns false if the durable can refuse no more.
func (m *Machine) fillOf(s *storeState, durable uint64) (fill, bool) {
	if durable == 0 {
		f := fill{held: s.held(), limits: s.limits(), gained: s.counter}
		if m.mayGiveUp(s) {
			f.backlog = s.backlog()
		}
		return f, true
	}
	d := m.byID[durable]
	if d == nil || !d.rules.GetDiscardRefuse() {
		return fill{}, false
	}
	return fill{held: volume{messages: d.pending.Len()}, limits: volume{d.rules.MessageLimit, d.rules.ByteLimit}, gained: d.matched}, true
}

// noteFull remembers that a limit has refused a command with r, and returns r. s is the full store, unless r names a durable.
func (m *Machine) noteFull(s *storeState, r Result) Result {
	if d := m.byID[r.Durable]; d != nil {
		s = d.store
	}
	note := refused{durable: r.Durable, first: m.time, last: m.time}
	note.then, _ = m.fillOf(s, r.Durable)
	if at := slices.IndexFunc(s.refused, func(o refused) bool { return o.durable == r.Durable }); at >= 0 {
		if m.time-s.refused[at].last < refusalGap {
			note.first = s.refused[at].first
		}
		s.refused = slices.Delete(s.refused, at, at+1)
	}
	if len(s.refused) == maxRefusals {
		s.refused = slices.Delete(s.refused, 0, 1)
	}
	s.refused = append(s.refused, note)
	return r
}

// stands reports whether the refusal still holds at the time now, when the refuser has the fill f.
func (r *refused) stands(f fill, now int64) bool {
	recent := now-r.last < refusalGap
	if f != r.then {
		return recent && r.last-r.first >= refusalGap
	}
	return recent || f.held.messages > 0
}

// Full describes a store, a durable or a link that refuses publishers.
type Full struct {
	Store    string
	Durable  string // empty unless a durable refuses
	Link, To string // empty unless the backlog of a link refuses
	Retains  bool   // the store refuses, and has retained messages that it does not give up

	Messages, MessageLimit, ByteLimit uint64
}

// StandingRefusals returns the stores, durables and links whose refusals stand at the time now.
func (m *Machine) StandingRefusals(now int64) (list []Full) {
	for _, s := range m.stores {
		for _, r := range s.refused {
			f, ok := m.fillOf(s, r.durable)
			if !ok || !r.stands(f, now) {
				continue
			}
			full := Full{Store: s.spec.name, Messages: f.held.messages, MessageLimit: f.limits.messages, ByteLimit: f.limits.bytes}
			switch d, all := m.byID[r.durable], m.retained(s); {
			case d == nil:
				full.Retains = all != nil && all.pending.Len() > 0 && !m.mayGiveUp(s)
			case d.outlet():
				full.Link, full.To = d.link.GetName(), d.link.GetTo()
			default:
				full.Durable = d.name
			}
			list = append(list, full)
		}
	}
	return list
}
