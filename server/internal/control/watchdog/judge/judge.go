package judge

import (
	"slices"
	"time"
)

const (
	// LookEvery is the time between two counted looks.
	LookEvery = 500 * time.Millisecond
	// NetworkPatience is how long connections may be missing. A restart of the other servers usually takes less.
	NetworkPatience = 5 * time.Second
	// DiskPatience is how long one call of a disk may take. A busy disk needs a few seconds at times.
	DiskPatience = 8 * time.Second
)

// Cause says why a server cannot serve a cluster.
type Cause uint8

// The causes.
const (
	None       Cause = iota
	HungDisk         // the disk of the server's own replica does not answer, and others can do better
	CutOff           // the server reaches neither the leader nor a majority
	LeaderAway       // it reaches a majority, but not the leader
)

// Sight is what a server sees of one cluster. All ids but the first are those of servers.
type Sight struct {
	Cluster  uint64
	Hung     time.Duration // for how long the disk of a replica here has not answered
	Outdone  bool          // a majority of the voters has much quicker disks
	Voters   []uint64      // one for each service with a vote
	Leaving  []uint64      // of the services that leave the cluster
	Leader   uint64        // as a replica here knows it, or 0
	Reported uint64        // the leader that other servers name, or 0
}

// Hangs reports whether the disk of a replica here has exhausted the patience.
func (s *Sight) Hangs() bool { return s.Hung >= DiskPatience }

// Reached has the server itself, and the servers to which it has a connection. It never has 0.
type Reached map[uint64]bool

func (r Reached) count(servers []uint64) (n int) {
	for _, id := range servers {
		if r[id] {
			n++
		}
	}
	return n
}

// Witnesses returns the servers that must say who leads. It returns none if their answers cannot matter.
func (s *Sight) Witnesses(up Reached) []uint64 {
	if up[s.Leader] || up.count(s.Voters)+up.count(s.Leaving) == len(s.Voters)+len(s.Leaving) {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(s.Voters, s.Leaving), func(id uint64) bool { return !up[id] })
}

// network returns what is wrong with the connections at this moment.
func (s *Sight) network(up Reached) Cause {
	switch {
	case up[s.Leader], up[s.Reported]:
		return None
	case 2*up.count(s.Voters) <= len(s.Voters) && up.count(s.Leaving) == 0: // while the members change, the view does not say who votes
		return CutOff
	case s.Reported != 0:
		return LeaderAway
	}
	return None
}

// Finding is the result of a look at one cluster.
type Finding struct {
	Cause Cause
	Unfit bool // the cause has lasted, so the server sends its clients away
}

// Warns reports whether a balancer should send no new clients. That closes nothing, so it need not wait for a
// lost majority. The word of a witness may be outdated for a moment, so that must last.
func (f Finding) Warns() bool { return f.Unfit || f.Cause == CutOff }

// Judge remembers for how long each cluster has been out of reach. The zero value is ready.
type Judge struct{ away map[uint64]time.Duration }

// Look returns a finding for each sight. A look that is not counted can end a verdict, but adds no time.
func (j *Judge) Look(sights []Sight, up Reached, counted bool) []Finding {
	found, away := make([]Finding, len(sights)), map[uint64]time.Duration{}
	for i := range sights {
		s := &sights[i]
		if cause := s.network(up); cause != None {
			lasted := j.away[s.Cluster]
			if counted {
				lasted += LookEvery
			}
			away[s.Cluster] = lasted
			found[i] = Finding{cause, lasted > NetworkPatience}
		}
		if s.Hangs() && (s.Outdone || found[i].Unfit) { // a hung write can also block connections, so the disk comes first
			found[i] = Finding{HungDisk, true}
		}
	}
	j.away = away
	return found
}
