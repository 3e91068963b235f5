package lostquorum

import (
	"cmp"
	"maps"
	"slices"
)

// Cluster is what the realm says of a cluster.
type Cluster struct {
	Seats    []Seat
	Resizing bool // the cluster is getting other services
}

// Seat is what the realm says of one service.
type Seat struct {
	ID      uint64
	Server  string
	Reader  bool // it has no vote
	Leaving bool // the cluster shall not have it any more
	Late    bool // it is not a founder, so a leader must give it its first replica
	Memory  bool // its durability mode allows any loss
}

// Member is what a server says of one of its services. Servers send it to each other as JSON.
type Member struct {
	Seat    uint64 `json:"seat,string"`
	Replica uint64 `json:"replica,string"`
	Leader  bool   `json:"leader,omitempty"` // the service knows a leader
	Lost    bool   `json:"lost,omitempty"`   // the replica may have forgotten something
	Allowed bool   `json:"allowed,omitempty"`
	// Astray means that the replica was elected with a log from the past. Its log may look the most advanced, and still lack
	// confirmed entries.
	Astray bool `json:"astray,omitempty"`
	// Term and Last are of the last entry in the replica's log, 0 if the log is empty or
	// cannot be read.
	Term uint64 `json:"term,string"`
	Last uint64 `json:"last,string"`
	// Stranded means that the replica is a new one without a vote, and knows no leader that
	// could give it one.
	Stranded bool `json:"stranded,omitempty"`
	// Replays means that the replica has not applied all that it knows to be committed. So Stranded
	// and Voters may be out of date.
	Replays bool `json:"replays,omitempty"`
	// Voters are the replicas with a vote, as this one knows them, in ascending order. There
	// are none while the configuration is joint.
	Voters []uint64 `json:"voters,omitempty"`
	// Told is the revision whose services the replica was told to have last, or 0.
	Told uint64 `json:"told,omitempty"`
	// Stuck means that the replica leads, and that a majority lacks an entry without a whole copy. So it can commit nothing.
	Stuck bool `json:"stuck,omitempty"`
	// Broken says why its server can keep no new replica, and what the operator must do.
	Broken string `json:"broken,omitempty"`
	// Joint has the voters of both halves of a joint configuration, if the replica knows no leader.
	Joint [][]uint64 `json:"joint,omitempty"`
}

// compareLogs orders two replicas as an election does.
func compareLogs(a, b Member) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Last, b.Last))
}

// rank puts the replicas that have gone astray behind all others.
func (m Member) rank() int {
	if m.Astray {
		return 1
	}
	return 0
}

// doubt puts a replica whose disk has damaged data behind the others with the same log.
func (m Member) doubt() int {
	if m.Lost && !m.Allowed {
		return 1
	}
	return 0
}

// Outlook is what can become of a cluster.
type Outlook struct {
	Dead    bool     // it can never have a leader again
	Allowed bool     // the durability mode allows the loss
	Sources []Member // the replicas with entries, those with the most advanced logs first
	First   uint64   // the first lost seat, whose server acts
	Silent  []string // servers that do not answer
}

// Assess decides what can become of a cluster. members has the answers of its servers, by seat.
//
// In every configuration that the group can have, each seat has one vote. So if a
// majority of the seats is lost, no leader can be elected. While the cluster gets other
// services, only its replicas know which seats have a vote. A read replica has none, but may have
// the most advanced log of those that are left.
func Assess(c Cluster, members map[uint64]Member) Outlook {
	o := Outlook{Allowed: true}
	lost, empty, voters := 0, 0, 0
	for _, seat := range c.Seats {
		if !seat.Reader && !seat.Leaving {
			voters++
		}
		m, ok := members[seat.ID]
		if !ok {
			o.Silent = append(o.Silent, seat.Server)
			continue
		}
		if m.Lost && !seat.Reader {
			if lost++; lost == 1 {
				o.First = m.Seat
			}
			switch {
			case m.Allowed || seat.Memory:
			case seat.Late && m.Replica == m.Seat: // it never ran, or its directory is empty
				empty++
			default:
				o.Allowed = false
			}
		}
		if m.Last > 0 {
			o.Sources = append(o.Sources, m)
		}
	}
	slices.SortStableFunc(o.Sources, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), compareLogs(b, a), cmp.Compare(a.doubt(), b.doubt()))
	})
	// The cluster has worked with these services, so most of them ran. Their disks may only be unmounted.
	o.Allowed = o.Allowed && (c.Resizing || empty == 0 || 2*empty < voters)
	if o.Dead = 2*lost >= voters; c.Resizing {
		o.Dead = lost > 0 && len(o.Silent) == 0 && !mayElect(members)
	}
	return o
}

// mayElect reports whether the replicas that have their data may elect a leader, or have one. A
// replica whose configuration is joint names no voters.
func mayElect(members map[uint64]Member) bool {
	for _, m := range members {
		if !m.Lost && len(m.Voters) == 0 {
			return true
		}
	}
	return Electable(members)
}

// Electable reports whether the replicas that have their data can elect a leader, or have one.
// Only the configuration of the most advanced one counts: the others may know an earlier one,
// whose majority elects nobody any more.
func Electable(members map[uint64]Member) bool {
	whole := map[uint64]bool{}
	var newest Member
	for _, seat := range slices.Sorted(maps.Keys(members)) { // equal logs may have different configurations
		m := members[seat]
		if m.Leader || !m.Lost && winsJoint(m, members) {
			return true
		}
		whole[m.Replica] = !m.Lost
		if !m.Lost && cmp.Or(compareLogs(m, newest), cmp.Compare(len(m.Voters), len(newest.Voters))) > 0 {
			newest = m
		}
	}
	votes := 0
	for _, id := range newest.Voters {
		if whole[id] {
			votes++
		}
	}
	return 2*votes > len(newest.Voters)
}

// OnlyStranded reports whether a cluster has no majority without its stranded replicas. After a restart of all
// servers, a replica may have a vote that only another one knows of. So all must have said what they know.
func OnlyStranded(c Cluster, members map[uint64]Member) bool {
	without := maps.Clone(members)
	for seat, m := range members {
		if m.Leader || m.Replays || winsJoint(m, members) {
			return false
		}
		counted := false // another replica knows that it has a vote
		for _, other := range members {
			counted = counted || slices.Contains(other.Voters, m.Replica)
		}
		m.Lost = m.Lost || m.Stranded && !counted
		without[seat] = m
	}
	o := Assess(c, without)
	return o.Dead && len(o.Silent) == 0
}

// winsJoint reports whether a replica can be elected in its joint configuration. A replica may return to
// one after a crash, because the log does not record each commit. Stranded replicas vote, too.
func winsJoint(m Member, members map[uint64]Member) bool {
	for _, half := range m.Joint {
		votes := 0
		for _, o := range members {
			if !o.Lost && slices.Contains(half, o.Replica) && compareLogs(m, o) >= 0 {
				votes++
			}
		}
		if 2*votes <= len(half) {
			return false
		}
	}
	return len(m.Joint) > 0 && slices.Contains(m.Joint[0], m.Replica)
}
