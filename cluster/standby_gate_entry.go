package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Gate says which standbys must have an entry before the group commits it: see standby_gate.go. It is
// state of the group's log.
type Gate struct {
	// Sets has at most two sets of seats, each ascending. An entry passes when a majority of each
	// set has it. An empty set lets everything pass.
	Sets [][]uint64
	// Releases is the realm's counter of releases, as the leader knew it that wrote this gate.
	Releases uint64
	// Revision is that of the definition, likewise.
	Revision uint64
}

// Open reports whether the gate lets everything pass.
func (g Gate) Open() bool {
	return !slices.ContainsFunc(g.Sets, func(set []uint64) bool { return len(set) > 0 })
}

// is reports whether the gate has exactly one set, and that has these seats.
func (g Gate) is(seats []uint64) bool {
	return len(g.Sets) == 1 && slices.Equal(g.Sets[0], seats) || len(g.Sets) == 0 && len(seats) == 0
}

// needs reports whether a seat is in one of the sets.
func (g Gate) needs(seat uint64) bool {
	return slices.ContainsFunc(g.Sets, func(set []uint64) bool { return slices.Contains(set, seat) })
}

// gatePage is the key of the page with the applied gate. A group that never had a gate has none.
var gatePage = []byte{0, 'g'}

// gateLevel is the first level whose versions know gates and demoted voters.
const gateLevel = 1

// entryGate is the kind of an entry that holds a gate in place of commands. Term and stamp in its
// header are 0.
const entryGate = 2

// encode returns the gate as a page holds it: Releases (8), Revision (8), the number of sets (1),
// and for each set the number of its seats (1) and the seats (8 each). Earlier versions take the
// page for the replica's own, and refuse it by its length.
func (g Gate) encode() []byte {
	b := binary.LittleEndian.AppendUint64(nil, g.Releases)
	b = append(binary.LittleEndian.AppendUint64(b, g.Revision), byte(len(g.Sets)))
	for _, set := range g.Sets {
		b = append(b, byte(len(set)))
		for _, seat := range set {
			b = binary.LittleEndian.AppendUint64(b, seat)
		}
	}
	return b
}

func (g *Gate) decode(b []byte) error {
	malformed := fmt.Errorf("%w: a gate of %d bytes: it is damaged, or a later version wrote it", ErrEntry, len(b))
	if len(b) < 17 || b[16] > 2 {
		return malformed
	}
	*g = Gate{Releases: binary.LittleEndian.Uint64(b), Revision: binary.LittleEndian.Uint64(b[8:])}
	sets, b := b[16], b[17:]
	for range sets {
		if len(b) == 0 || len(b) < 1+8*int(b[0]) {
			return malformed
		}
		var set []uint64
		n := b[0]
		for b = b[1:]; n > 0; n, b = n-1, b[8:] {
			set = append(set, binary.LittleEndian.Uint64(b))
		}
		g.Sets = append(g.Sets, set)
	}
	if len(b) > 0 {
		return malformed
	}
	return nil
}

// entry returns the data of the entry that sets this gate.
func (g Gate) entry() []byte {
	data := append(beginEntry(nil, 0, 0), g.encode()...)
	data[5] = entryGate
	sealEntry(data)
	return data
}

func isGateEntry(e *pb.Entry) bool {
	data := e.GetData()
	return len(data) >= entryHeaderSize && data[5] == entryGate && data[4] == entryVersion && e.GetType() == pb.EntryNormal
}

// follow replaces g by the newest gate in the entries of a log above an index. It returns how many
// gates these entries hold, and the last index of the log.
func (g *Gate) follow(log Log, above uint64) (gates int, last uint64, err error) {
	if last, err = log.LastIndex(); err != nil {
		return 0, 0, err
	}
	for above < last {
		entries, err := log.Entries(above+1, last+1, maxApply)
		if err != nil {
			return 0, 0, fmt.Errorf("entry %d: %w", above+1, err)
		}
		for _, e := range entries {
			if !isGateEntry(e) {
				continue
			}
			if err := g.decode(e.GetData()[entryHeaderSize:]); err != nil {
				return 0, 0, fmt.Errorf("entry %d: %w", e.GetIndex(), err)
			}
			gates++
		}
		above += uint64(len(entries))
	}
	return gates, last, nil
}
