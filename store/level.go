package store

import (
	"encoding/binary"
	"fmt"
)

// Level says which corrections of replicated behaviour are in force. It is part of the state, and
// never falls. A command has the effect of the level at which it is applied, so old entries keep
// their old effect. A change of what commands do needs the next level, and a name below.
type Level uint32

// NewestLevel is the highest level that this version knows. The levels of releases are frozen, and data from before them has level 0.
const NewestLevel Level = 5

// Level 1, of release 0.3.0.
const (
	// LevelCompact adds the command Compact, and compacted batches in saved states.
	LevelCompact Level = 1
	// LevelCalendar keeps the calendars of stores on sheets, and lets an Advance count durables and keys
	// as work.
	LevelCalendar Level = 1
	// LevelFork adds the command Fork, and lets a load record where the ids of its file end.
	LevelFork Level = 1
	// LevelHolders adds the commands Holder and Mark.
	LevelHolders Level = 1
	// LevelLeases adds the command Lease.
	LevelLeases Level = 1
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
	// LevelLinks adds the links of a Define, and the commands Forward and SettleLink.
	LevelLinks Level = 1
	// LevelOperators adds lists and operators to the matchers of durables. Below it they do not parse.
	LevelOperators Level = 1
	// LevelPublishKeys lets a transaction have a publish key.
	LevelPublishKeys Level = 1
	// LevelRewind gives each rewind a reprieve. A rewind also keeps the rest of a replay that is under way,
	// and a purge ends the part of a replay that it covers.
	LevelRewind Level = 1
)

// Level 2, of release 0.4.0.
const (
	// LevelAutomaticKeys lets a store evict automatic keys. Below it, they count as other publish keys do.
	LevelAutomaticKeys Level = 2
	// LevelSteady separates R from T, and adds the command Delays. It equals cluster.LevelSteady.
	LevelSteady Level = 2
	// LevelFineExpiry gives the calendar a finer grain for times to live of at most [BriefTTL].
	LevelFineExpiry Level = 2
	// LevelRejected makes a transaction fail that acknowledges a rejected message, even before that has become a dead letter.
	LevelRejected Level = 2
	// LevelResend gives the messages that a link sends again a reprieve from its limits.
	LevelResend Level = 2
	// LevelQueues adds priorities, the rules of deadletter_condemn.go and limits_refuse.go, and their commands.
	LevelQueues Level = 2
	// LevelRecover lets a transaction recover messages and deletions. For that, a store keeps the origins of all messages
	// that links have brought, and records what links bring after a fork.
	LevelRecover Level = 2
	// LevelUnwanted makes the counts of unwanted messages a part of the state, and adds the demands to refuse them.
	LevelUnwanted Level = 2
)

// Level 3, of release 0.5.0.
const (
	// LevelBelated marks recovered messages, and adds the Forward that carries the mark.
	LevelBelated Level = 3
	// LevelPieces lets deletions, changed limits and expiry work in pieces.
	LevelPieces Level = 3
	// LevelEvictKeys adds the command EvictKeys.
	LevelEvictKeys Level = 3
	// LevelOnlyAdds gives Transact.OnlyAdds its effect.
	LevelOnlyAdds Level = 3
	// LevelChangeIf lets a ChangeDurable have a condition.
	LevelChangeIf Level = 3
	// LevelManyRanks lets a durable have more than usualRanks.
	LevelManyRanks Level = 3
	// LevelForkTime lets the clock of a store record its last fork in place.
	LevelForkTime Level = 3
	// LevelDebts gives the fields Served, Pays, Former and Unretained of a Recovery their effect.
	LevelDebts Level = 3
	// LevelReserve gives Transact.UseReserve its effect.
	LevelReserve Level = 3
	// LevelRepeats lets the outcome of a transaction outlive a load, and the move of its store.
	LevelRepeats Level = 3
	// LevelTrim adds the command Trim, and keeps held messages out of the limits of a shared durable with spare_held.
	LevelTrim Level = 3
	// LevelLetters counts the dead letters of a virtual host for its byte_limit, and gives Transact.PassLimits its effect.
	LevelLetters Level = 3
)

// Level 4, of release 0.6.0.
const (
	// LevelIdle adds the command Idle.
	LevelIdle Level = 4
	// LevelIndependentMaps lets a definition make the maps of a store independent.
	LevelIndependentMaps Level = 4
	// LevelLossless lets the sessions of publishers outlast a load that keeps the lineage and all ids of a used store.
	LevelLossless Level = 4
)

// Level 5.
const (
	// LevelBodies makes the limits of queues count bodies. A message from before that level keeps its weight.
	LevelBodies Level = 5
	// LevelClose adds the commands CloseStores and ReopenStores.
	LevelClose Level = 5
	// LevelSafe has the safe defaults: a store for the failed messages of durables that name none, links and retentions that
	// refuse at their limit, own limits that refuse unless they name discard: oldest, and the refusal of a replay that would fill its store.
	LevelSafe Level = 5
	// LevelKeepsDurables lets dynamic durables keep their ids through a load that loses nothing. Their watchers would take a new id for a deletion.
	LevelKeepsDurables Level = 5
	// LevelChangeKeeps lets a ChangeDurable depend on the durable's backlog.
	LevelChangeKeeps Level = 5
	// LevelTests adds the operators exists and truthy. From it on, a leader stores a bare true or false of a new matcher as truthy.
	LevelTests Level = 5
	// LevelHold keeps a retention from dropping what a replay has still to search.
	LevelHold Level = 5
	// LevelRestore gives LoadCommit.Floor its effect.
	LevelRestore Level = 5
	// LevelDeliverable refuses delayed messages that can never be delivered, and counts the message_ttl of a durable from the end of a wait.
	LevelDeliverable Level = 5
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
