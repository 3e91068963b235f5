package service

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// RosterStream is the stream of a client in a group or at a lock. Its functions run in turns of the group
// and must not block. Refused and Ended end the stream.
type RosterStream struct {
	Join     *statepb.Join
	Observer bool // it watches the roster that Join names, and does not enter it

	// Changed gets the roster when the client has joined. Then it gets a group after each change, and a lock
	// when the client holds it. The roster is a copy, which the receiver may keep and must not change.
	Changed func(*store.Roster)
	// Refused gets the result if the roster does not take the client.
	Refused func(store.Result)
	// Ended gets FORCE_CLOSED if another client has stolen the lock, and NOT_LEADER if the client is to
	// continue on another stream.
	Ended func(perdurepb.Reason)

	joined bool
	told   bool   // Changed was called
	token  uint64 // with which the client was told that it is the first member
}

// hasNews reports whether a change of r concerns the client, which is a member or an observer.
func (x *RosterStream) hasNews(r *store.Roster) bool {
	return !x.told || !x.Join.Lock || r.Members[0].ID == x.Join.Member && r.Token != x.token
}

// tell gives the client a copy of its roster.
func (x *RosterStream) tell(r *store.Roster) {
	x.told = true
	if len(r.Members) > 0 && r.Members[0].ID == x.Join.Member {
		x.token = r.Token
	}
	x.Changed(r)
}

func (x *RosterStream) name() store.RosterName {
	return store.RosterName{Lock: x.Join.Lock, Name: x.Join.Name}
}

// JoinRoster adds a stream, and replicates its Join. The servers of all replicas must know that command.
func (s *Core) JoinRoster(x *RosterStream) error {
	if !s.led {
		return cluster.ErrNotLeader
	}
	key := x.name().String()
	s.rosterStreams[key] = append(s.rosterStreams[key], x)
	if x.Observer {
		x.joined = true
		x.tell(s.copyRoster(x.name()))
		return nil
	}
	s.enqueue(store.AppendJoin(nil, x.Join), issued{then: func(r store.Result) {
		x.joined = r.Code == store.OK
		if !x.joined && s.removeRosterStream(x) {
			x.Refused(r)
		}
	}})
	return nil
}

// LeaveRoster ends a stream, and takes its client out of the roster. If the service still leads when that
// is applied, it calls done. It does nothing if the stream has ended before.
func (s *Core) LeaveRoster(x *RosterStream, done func()) {
	if !s.removeRosterStream(x) {
		return
	}
	if x.Observer {
		done()
		return
	}
	c := &statepb.Leave{Lock: x.Join.Lock, Name: x.Join.Name, Member: x.Join.Member, Stream: x.Join.Stream}
	s.enqueue(store.AppendLeave(nil, c), issued{waiters: []waiter{{done: func(_, lost bool) {
		if lost {
			x.Ended(perdurepb.Reason_REASON_NOT_LEADER)
		} else {
			done()
		}
	}}}})
}

// removeRosterStream forgets a stream, and reports whether it was there.
func (s *Core) removeRosterStream(x *RosterStream) bool {
	key := x.name().String()
	at := slices.Index(s.rosterStreams[key], x)
	if at < 0 {
		return false
	}
	s.rosterStreams[key] = slices.Delete(s.rosterStreams[key], at, at+1)
	if len(s.rosterStreams[key]) == 0 {
		delete(s.rosterStreams, key)
	}
	return true
}

// copyRoster returns a copy of a roster. It has no members if there is no such roster.
func (s *Core) copyRoster(name store.RosterName) *store.Roster {
	c := &store.Roster{RosterName: name}
	if r := s.Roster(name); r != nil {
		c.Sticky, c.Token, c.Members = r.Sticky, r.Token, slices.Clone(r.Members)
	}
	return c
}

// revised tells the streams and the subscribers of a roster that it has changed.
func (s *Core) revised(name store.RosterName) {
	r := s.copyRoster(name)
	streams := make(map[uint64]uint64, len(r.Members)) // by member
	for _, m := range r.Members {
		streams[m.ID] = m.Stream
	}
	for _, x := range slices.Clone(s.rosterStreams[name.String()]) {
		switch stream, there := streams[x.Join.Member]; {
		case !x.joined:
		case x.Observer || there && stream == x.Join.Stream:
			if x.hasNews(r) {
				x.tell(r)
			}
		case !there && name.Lock:
			s.removeRosterStream(x)
			x.Ended(perdurepb.Reason_REASON_FORCE_CLOSED)
		default: // a later stream of the same client has replaced it
			s.removeRosterStream(x)
			x.Ended(perdurepb.Reason_REASON_NOT_LEADER)
		}
	}
	if !name.Lock && s.Renewed(name) {
		s.regroup(name.Name)
	}
}

// endRosterStreams ends the streams of all groups and locks. Their clients stay in the rosters, and continue at the next leader.
func (s *Core) endRosterStreams() {
	for _, key := range sorted(s.rosterStreams) {
		for _, x := range s.rosterStreams[key] {
			x.Ended(perdurepb.Reason_REASON_NOT_LEADER)
		}
	}
}
