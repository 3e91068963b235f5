package store

import (
	"encoding/binary"
	"fmt"
)

// Level says which corrections of replicated behaviour are in force. It is part of the state, and
// never falls. A command has the effect of the level at which it is applied, so old entries keep
// their old effect. A change of what commands do needs the next level, and a name: below, or beside its command.
type Level uint32

// The levels, named for the changes that need them. Release 0.2.0 and those before it know only level 0.
// Release 0.3.0 has level 1, 0.4.0 has level 2, 0.5.0 has level 3, and 0.6.0 has level 4, so these levels are frozen.
const (
	// LevelSeal adds the command Seal.
	LevelSeal Level = 1
	// LevelLineage keeps the history of each store apart from the loads of other stores, and lets a
	// load continue a history.
	LevelLineage Level = 1
	// LevelRoom decides from the whole command whether it fits. A refused command deletes nothing, a
	// transaction counts the room that it frees, and a store that takes dead letters gives up nothing.
	LevelRoom Level = 1
	// LevelNewKeys lets a new last-value or map durable refuse the positions from before its creation.
	LevelNewKeys Level = 1

	// NewestLevel is the highest level that this version knows.
	NewestLevel Level = 5
)

// raiseLen is the length of a Raise.
const raiseLen = 1 + 4

// AppendRaise appends a Raise. A replica stops at a level that it does not know. So the leader
// proposes it only when the servers of all replicas have announced the level.
func AppendRaise(dst []byte, to Level) []byte {
	return binary.LittleEndian.AppendUint32(append(dst, kindRaise), uint32(to))
}

// AppendRaiseAhead appends a Raise to [LevelSteady] or above, for a cluster whose time is ahead of the clocks. That time
// will be set back. So the messages that wait for it keep the rest of their wait, as delays.
func AppendRaiseAhead(dst []byte, to Level) []byte { return append(AppendRaise(dst, to), raiseAhead) }

// raiseAhead ends such a Raise.
const raiseAhead = 'a'

// raisesTo returns the level of a Raise. It returns 0 for all other commands.
func raisesTo(c []byte) Level {
	if len(c) < raiseLen || c[0] != kindRaise {
		return 0
	}
	to := Level(binary.LittleEndian.Uint32(c[1:]))
	if len(c) == raiseLen || len(c) == raiseLen+1 && c[raiseLen] == raiseAhead && to >= LevelSteady {
		return to
	}
	return 0
}

// raise applies a Raise. The result's Last is the level before it.
func (m *Machine) raise(c []byte) Result {
	to := raisesTo(c)
	if to == 0 {
		return invalid("raise is cut off or has level 0")
	}
	r := Result{Last: uint64(m.level)}
	if m.level = max(m.level, to); len(c) > raiseLen && Level(r.Last) < LevelSteady {
		for _, s := range m.stores {
			m.delayAll(s, m.time)
		}
	}
	return r
}

// Level returns the level of the state.
func (m *Machine) Level() Level { return m.level }

// StateLevel implements cluster.Extended.
func (m *Machine) StateLevel() uint32 { return uint32(m.level) }

// tooLow returns the result for a command that the leader has proposed without raising the level.
func (m *Machine) tooLow(kind *commandKind) Result {
	return invalid(fmt.Sprintf("%s needs level %d, and the cluster has level %d", kind.what, kind.level, m.level))
}
