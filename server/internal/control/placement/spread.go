package placement

import (
	"maps"
	"slices"
)

// Cluster is a cluster of the realm definition.
type Cluster struct {
	ID       uint64
	Services []Candidate
}

// Candidate is a service of a cluster.
type Candidate struct {
	Seat   uint64 // its place in the cluster
	Server uint64
	Weight int
	Prefer bool
}

// Report is what a server says about its services.
type Report struct {
	Server uint64
	Parts  []Part
}

// Part is the part that a service plays in its cluster.
type Part struct {
	Cluster uint64 `json:"cluster"`
	Seat    uint64 `json:"seat"`
	Term    uint64 `json:"term"`            // as the service knows it
	Leads   bool   `json:"leads,omitempty"` // in Term
	Steady  bool   `json:"steady,omitempty"`
	Busy    bool   `json:"busy,omitempty"`   // the cluster is suspended, saved or loaded
	Chosen  uint64 `json:"chosen,omitempty"` // term of a leader that an operator chose
}

// Move is a leadership that should move.
type Move struct {
	Cluster uint64
	Term    uint64 // of the present leader
	From    uint64 // server
	To      uint64 // seat
}

// mostMoves bounds the moves of one decision. The next one begins with new reports.
const mostMoves = 64

// Spread returns the moves that spread the leaders more evenly over the servers. There
// are none if no server leads two clusters more than another that could take one of them.
//
// A service takes over only if it has been steady, and only from one whose weight is not
// greater. A cluster stays where it is if it is busy, prefers a service, or has a leader
// that an operator chose. It still counts for its server. Servers that have not reported
// take no part.
//
// Every move leaves the servers' numbers more even, or shortens the chain of moves that
// does. So the moves come to an end, and never go back and forth.
func Spread(clusters []Cluster, reports []Report) []Move {
	s := newSpreading(clusters, reports)
	var moves []Move
	for len(moves) < mostMoves {
		m, found := s.next()
		if !found {
			break
		}
		moves = append(moves, m)
	}
	return moves
}

// spreading is the state of a decision.
type spreading struct {
	leads   map[uint64]int // server -> clusters that it leads
	servers []uint64       // ascending
	movable []led
}

// led is a cluster whose leader may change.
type led struct {
	Move
	heirs []Candidate
}

func newSpreading(clusters []Cluster, reports []Report) *spreading {
	s := &spreading{leads: map[uint64]int{}}
	parts := map[uint64][]Part{} // by cluster
	for _, r := range reports {
		s.leads[r.Server] = 0
		for _, p := range r.Parts {
			parts[p.Cluster] = append(parts[p.Cluster], p)
		}
	}
	s.servers = slices.Sorted(maps.Keys(s.leads))
	for _, c := range clusters {
		if leader, heirs, may := rolesOf(c, parts[c.ID]); leader != nil {
			s.leads[leader.from.Server]++
			if may {
				s.movable = append(s.movable, led{Move{Cluster: c.ID, Term: leader.term, From: leader.from.Server}, heirs})
			}
		}
	}
	return s
}

// leadership is who leads a cluster.
type leadership struct {
	from Candidate
	term uint64
}

// rolesOf returns the leader of a cluster, or nil if none has reported, and the services
// that may take over. may is false if the cluster must be left alone.
func rolesOf(c Cluster, parts []Part) (leader *leadership, heirs []Candidate, may bool) {
	at := func(seat uint64) Candidate {
		if i := slices.IndexFunc(c.Services, func(s Candidate) bool { return s.Seat == seat }); i >= 0 {
			return c.Services[i]
		}
		return Candidate{}
	}
	var newest uint64
	may = !slices.ContainsFunc(c.Services, func(s Candidate) bool { return s.Prefer })
	for _, p := range parts {
		newest = max(newest, p.Term)
		if p.Leads && (leader == nil || p.Term > leader.term) && at(p.Seat).Server != 0 {
			leader = &leadership{at(p.Seat), p.Term}
		}
		may = may && !p.Busy
	}
	if leader == nil || leader.term < newest {
		return nil, nil, false // the cluster is electing a leader
	}
	for _, p := range parts {
		may = may && p.Chosen != leader.term
		if s := at(p.Seat); p.Steady && s.Server != 0 && s.Server != leader.from.Server && s.Weight >= leader.from.Weight {
			heirs = append(heirs, s)
		}
	}
	return leader, heirs, may && len(heirs) > 0
}

// next finds a server that leads too much, and the shortest chain of moves from there to
// the server that leads least. It returns the last move of that chain, and counts it as
// done.
func (s *spreading) next() (Move, bool) {
	from := slices.Clone(s.servers)
	slices.SortStableFunc(from, func(a, b uint64) int { return s.leads[b] - s.leads[a] })
	for _, start := range from {
		seen := map[uint64]bool{start: true}
		last, to := -1, Candidate{} // the move, as a position in movable
		for queue := []uint64{start}; len(queue) > 0; queue = queue[1:] {
			for i, l := range s.movable {
				if l.From != queue[0] {
					continue
				}
				for _, heir := range l.heirs {
					if seen[heir.Server] {
						continue
					}
					seen[heir.Server] = true
					queue = append(queue, heir.Server)
					if last < 0 || s.leads[heir.Server] < s.leads[to.Server] {
						last, to = i, heir
					}
				}
			}
		}
		if last < 0 || s.leads[to.Server] > s.leads[start]-2 {
			continue
		}
		m := s.movable[last].Move
		m.To = to.Seat
		s.leads[m.From]--
		s.leads[to.Server]++
		s.movable = slices.Delete(s.movable, last, last+1) // a cluster moves once in a decision
		return m, true
	}
	return Move{}, false
}
