package service

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// Seat is the stream of a client in a group or at a lock. Its functions run in turns of the group
// and must not block. Refused and Ended end the seat.
type Seat struct {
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
func (x *Seat) hasNews(r *store.Roster) bool {
	return !x.told || !x.Join.Lock || r.Members[0].ID == x.Join.Member && r.Token != x.token
}

// tell gives the client a copy of its roster.
func (x *Seat) tell(r *store.Roster) {
	if x.told = true; len(r.Members) > 0 && r.Members[0].ID == x.Join.Member {
		x.token = r.Token
	}
	x.Changed(r)
}

func (x *Seat) name() store.RosterName { return store.RosterName{Lock: x.Join.Lock, Name: x.Join.Name} }

// Sit adds a seat, and replicates its Join. The servers of all replicas must know that command.
func (s *Service) Sit(x *Seat) error {
	if !s.led {
		return cluster.ErrNotLeader
	}
	key := x.name().String()
	s.seats[key] = append(s.seats[key], x)
	if x.Observer {
		x.joined = true
		x.tell(s.copyRoster(x.name()))
		return nil
	}
	s.enqueue(store.AppendJoin(nil, x.Join), issued{then: func(r store.Result) {
		if x.joined = r.Code == store.OK; !x.joined && s.unseat(x) {
			x.Refused(r)
		}
	}})
	return nil
}

// Vacate ends a seat, and takes its client out of the roster. If the service still leads when that
// is applied, it calls done. It does nothing if the seat has ended before.
func (s *Service) Vacate(x *Seat, done func()) {
	if !s.unseat(x) {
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

// unseat forgets a seat, and reports whether it was there.
func (s *Service) unseat(x *Seat) bool {
	key := x.name().String()
	at := slices.Index(s.seats[key], x)
	if at < 0 {
		return false
	}
	if s.seats[key] = slices.Delete(s.seats[key], at, at+1); len(s.seats[key]) == 0 {
		delete(s.seats, key)
	}
	return true
}

// copyRoster returns a copy of a roster. It has no members if there is no such roster.
func (s *Service) copyRoster(name store.RosterName) *store.Roster {
	c := &store.Roster{RosterName: name}
	if r := s.Roster(name); r != nil {
		c.Sticky, c.Token, c.Members = r.Sticky, r.Token, slices.Clone(r.Members)
	}
	return c
}

// revised tells the seats and the subscribers of a roster that it has changed.
func (s *Service) revised(name store.RosterName) {
	r := s.copyRoster(name)
	streams := make(map[uint64]uint64, len(r.Members)) // by member
	for _, m := range r.Members {
		streams[m.ID] = m.Stream
	}
	for _, x := range slices.Clone(s.seats[name.String()]) {
		switch stream, there := streams[x.Join.Member]; {
		case !x.joined:
		case x.Observer || there && stream == x.Join.Stream:
			if x.hasNews(r) {
				x.tell(r)
			}
		case !there && name.Lock:
			s.unseat(x)
			x.Ended(perdurepb.Reason_REASON_FORCE_CLOSED)
		default: // a later stream of the same client has replaced it
			s.unseat(x)
			x.Ended(perdurepb.Reason_REASON_NOT_LEADER)
		}
	}
	if !name.Lock && s.Renewed(name) {
		s.regroup(name.Name)
	}
}

// dismissSeats ends all seats. Their clients stay in the rosters, and continue at the next leader.
func (s *Service) dismissSeats() {
	for _, key := range sorted(s.seats) {
		for _, x := range s.seats[key] {
			x.Ended(perdurepb.Reason_REASON_NOT_LEADER)
		}
	}
	clear(s.seats)
}
