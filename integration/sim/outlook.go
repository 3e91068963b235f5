package sim

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/cluster/clustertest"
)

// member is what a server says of its service.
type member struct {
	*node
	seat, replica uint64
	leader        bool // the replica knows a leader
	lost          bool // it may have forgotten something
	allowed       bool // the durability mode allows that
	stranded      bool // it is new, has no vote, and knows no leader that could give it one
	term, last    uint64
	voters        []uint64 // that it knows; none while the configuration is joint
}

// member describes the service of a node.
func (n *node) member() member {
	m := member{node: n, seat: n.seat, replica: n.replicaID, lost: n.fenced, allowed: n.allowed || n.w.setup.mode == clustertest.Memory}
	m.last, _ = n.mem.LastIndex() // a MemLog returns no error here
	m.term, _ = n.mem.Term(m.last)
	if n.up {
		s := n.replica.Status(n.now())
		m.leader = s.Leader != 0
		if !s.Joint {
			for _, seat := range n.seatsOf(s) {
				m.voters = append(m.voters, seat.Replica)
			}
		}
		m.stranded = n.replicaID != n.seat && !m.leader && !slices.Contains(m.voters, n.replicaID)
	}
	return m
}

// members asks all servers about their services. from is the node that asks; without one,
// the operator asks. silent are the nodes that do not answer.
func (w *world) members(from *node) (answers []member, silent []*node) {
	for _, n := range w.nodes {
		cut := from != nil && from != n && (w.cut(from.id, n.id) || w.cut(n.id, from.id))
		if !n.up && !n.fenced || w.now < n.frozenUntil || cut {
			silent = append(silent, n)
		} else {
			answers = append(answers, n.member())
		}
	}
	return answers, silent
}

// outlook is what can become of a cluster, as assessQuorum in server/repair/formagain.go decides it.
type outlook struct {
	dead    bool     // it can never have a leader again
	allowed bool     // the durability mode allows the loss
	sources []member // the replicas with entries, those with the most advanced logs first
	first   uint64   // the first lost seat, whose server acts
}

func (w *world) foresee(members []member) outlook {
	o := outlook{allowed: true}
	lost := 0
	for _, m := range members {
		if m.lost {
			if lost++; lost == 1 {
				o.first = m.seat
			}
			o.allowed = o.allowed && m.allowed
		}
		if m.last > 0 {
			o.sources = append(o.sources, m)
		}
	}
	slices.SortStableFunc(o.sources, func(a, b member) int {
		return cmp.Or(cmp.Compare(b.term, a.term), cmp.Compare(b.last, a.last))
	})
	o.dead = !w.resizing && 2*lost >= len(w.nodes)
	return o
}

// onlyStranded reports whether a cluster has no majority without its stranded replicas, as
// the function of that name in server/repair/formagain.go does.
func (w *world) onlyStranded(members []member) bool {
	without := slices.Clone(members)
	for i, m := range members {
		counted := slices.ContainsFunc(members, func(o member) bool { return slices.Contains(o.voters, m.replica) })
		without[i].lost = m.lost || m.stranded && !counted
		if m.leader {
			return false
		}
	}
	return w.foresee(without).dead
}

// electable reports whether the replicas that have their data can elect a leader, as the
// function of that name in server/repair/forcequorum.go does.
func electable(members []member) bool { return knowLeader(members) || intact(members) }

func knowLeader(members []member) bool {
	return slices.ContainsFunc(members, func(m member) bool { return m.leader })
}

// intact reports whether a majority of the voters has its data. A known leader does not prove that: a
// late message may be from a leader that has lost everything since. It counts only in a joint configuration.
func intact(members []member) bool {
	var newest member
	for _, m := range members {
		if !m.lost && cmp.Or(cmp.Compare(m.term, newest.term), cmp.Compare(m.last, newest.last), cmp.Compare(len(m.voters), len(newest.voters))) > 0 {
			newest = m
		}
	}
	if len(newest.voters) == 0 {
		return knowLeader(members)
	}
	votes := 0
	for _, m := range members {
		if !m.lost && slices.Contains(newest.voters, m.replica) {
			votes++
		}
	}
	return 2*votes > len(newest.voters)
}
