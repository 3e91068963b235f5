package cluster

import (
	"maps"
	"sync"
	"sync/atomic"
)

// places says on which server each replica of a group lives. Any goroutine may read it.
//
// A replica learns the places of replicas that took over a seat when it applies that
// change. One that is behind may get messages from a replica that it does not know yet,
// for example from the leader. It has to answer, so it remembers where they came from.
type places struct {
	mu    sync.Mutex // held while the map is replaced
	known atomic.Pointer[map[uint64]uint64]
	seats map[uint64]uint64 // seat -> server; 0 while the server is unknown
	taken []Seat            // as the replica has applied them
}

func newPlaces(members []Member) *places {
	p := &places{seats: make(map[uint64]uint64, len(members))}
	for _, m := range members {
		p.seats[m.Replica] = m.Server
	}
	known := maps.Clone(p.seats)
	p.known.Store(&known)
	return p
}

// all returns the server of each replica. The map does not change.
func (p *places) all() map[uint64]uint64 { return *p.known.Load() }

// of returns the server of a replica, 0 if it is unknown.
func (p *places) of(replica uint64) uint64 { return p.all()[replica] }

// heard records the server of a replica that has sent a message.
func (p *places) heard(replica, server uint64) {
	if server == 0 || replica == 0 || p.of(replica) != 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	next := maps.Clone(p.all())
	next[replica] = server
	p.known.Store(&next)
}

// add records on which servers further seats are. The group may have given these seats
// replicas before.
func (p *places) add(members []Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var next map[uint64]uint64
	for _, m := range members {
		if m.Server == 0 || p.seats[m.Replica] == m.Server {
			continue
		}
		if next == nil {
			next = maps.Clone(p.all())
		}
		p.seats[m.Replica], next[m.Replica] = m.Server, m.Server
	}
	if next != nil {
		p.store(next)
	}
}

// set records who sits where, and forgets the replicas that were replaced.
func (p *places) set(seats []Seat, retired func(replica uint64) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := maps.Clone(p.all())
	maps.DeleteFunc(next, func(replica, _ uint64) bool { return retired(replica) })
	p.taken = seats
	p.store(next)
}

// store adds the replicas of all seats whose servers are known to next, and publishes it. mu is
// held.
func (p *places) store(next map[uint64]uint64) {
	for _, s := range p.taken {
		server := p.seats[s.ID]
		if server == 0 {
			continue
		}
		if s.Replica != 0 {
			next[s.Replica] = server
		}
		if s.Learner != 0 {
			next[s.Learner] = server
		}
	}
	p.known.Store(&next)
}
