package messaging

import (
	"sync/atomic"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/store"
)

// lineup describes a group to the clients that know an earlier copy of its roster. It never changes.
type lineup struct {
	known, now *store.Roster     // known is nil for clients that get all members
	ordinals   map[uint64]uint32 // by member
	members    []*perdurepb.RosterMember
	kept       []uint32 // as in perdurepb.Place
}

// lineups has the last lineups, because the streams of a group need the same one at about the same time.
// Groups may share a slot, which only costs time.
type lineups [61][2]atomic.Pointer[lineup]

// of returns the lineup that leads from one copy of a roster to another.
func (c *lineups) of(known, now *store.Roster) *lineup {
	slots := &c[now.Token%uint64(len(c))]
	slot := &slots[0]
	if known == nil {
		slot = &slots[1]
	}
	l := slot.Load()
	if l == nil || l.known != known || l.now != now {
		l = newLineup(known, now)
		slot.Store(l)
	}
	return l
}

func newLineup(known, now *store.Roster) *lineup {
	l := &lineup{known: known, now: now, ordinals: make(map[uint64]uint32, len(now.Members))}
	for i := range now.Members {
		l.ordinals[now.Members[i].ID] = uint32(i + 1)
	}
	was := make([]uint32, len(now.Members)) // the ordinals in known of the members that have not changed
	if known != nil {
		for i, m := range known.Members {
			if at := l.ordinals[m.ID]; at != 0 && now.Members[at-1] == m {
				was[at-1] = uint32(i + 1)
			}
		}
	}
	for i, ordinal := range was {
		switch {
		case ordinal == 0:
			l.members = append(l.members, memberProto(&now.Members[i]))
		case ordinal > 1 && i > 0 && was[i-1] == ordinal-1:
			l.kept[len(l.kept)-1]++
		default:
			l.kept = append(l.kept, uint32(i), ordinal-1, 1)
		}
	}
	return l
}

func memberProto(m *store.Member) *perdurepb.RosterMember {
	return &perdurepb.RosterMember{Client: m.Client, About: m.Descriptor, Weight: m.Weight, Since: m.Since, LeaseMs: uint64(m.Lease / 1e6), Absent: m.Absent}
}
