package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"time"
)

// Limits of one replica. They are checked against each other in Validate,
// because a message over the transport's limit would block a follower for ever.
const (
	// mergeTarget bounds the merging of proposals into one entry. A single
	// larger command has an entry of its own.
	mergeTarget = 64 << 10
	// maxMessage bounds a message of entries to a follower.
	maxMessage = 256 << 10
	// maxInflight bounds what is on the way to one follower, in bytes and messages.
	maxInflight         = 8 << 20
	maxInflightMessages = 256
	// maxUncommitted is the limit at which Raft itself refuses entries. Publishes
	// stop at half of it, so that acknowledgements still pass.
	maxUncommitted     = 64 << 20
	publishUncommitted = maxUncommitted / 2
	// maxApply bounds the entries applied in one go.
	maxApply = 4 << 20

	checkpointBytes = 64 << 20
	checkpointEvery = time.Second
	// For each checkpointPace bytes of pages in a checkpoint, the pause before the next
	// one grows by checkpointEvery.
	checkpointPace = 2 << 20
	// retainFollower is how much log a follower keeps behind its applied index, in
	// case it becomes the leader and others are behind.
	retainFollower = 64 << 20
	// retainLeader bounds how much log a leader keeps for a voter that is behind.
	retainLeader = 256 << 20
	// unheard is how long the log is kept for a silent voter.
	unheard = 30 * time.Second
	// formationGrace is how long a replica with an empty log lets the preferred one
	// campaign first, so that the leaders of a new realm are spread over the servers.
	formationGrace = 3 * time.Second
	// rankDelay spaces the campaigns after a leader was lost.
	rankDelay = 10 * time.Millisecond
	// standBack is how long a replica postpones its campaign after it has promised a
	// vote or was tied with another candidate.
	standBack = 50 * time.Millisecond
)

// Options configure one replica.
type Options struct {
	Group uint64
	Epoch uint16
	ID    uint64 // replica id
	// Era is the number of the group's [Era], 0 for the first. Anew says that the group began with empty
	// logs in that era, and not in place: see [EnterEra].
	Era  uint64
	Anew bool
	// Rank is the replica's place, from 0, in the order in which replicas should
	// campaign when there is no leader (weights, then spread over servers).
	Rank int
	// Tick is the interval of ticks. HeartbeatTicks and ElectionTicks are numbers of
	// ticks. Each election timeout is drawn from ElectionTicks to twice that.
	Tick           time.Duration
	HeartbeatTicks int
	ElectionTicks  int
	// Beat is the interval of the keepalives between servers, 0 if there are none. A
	// replica whose election timeout is too short for it is never quiet.
	Beat time.Duration
	// Gather is the longest time for which small proposals wait while an entry is being replicated,
	// so that they share the next one. With 0 they never wait, and no follower is a spare.
	Gather time.Duration
	// Wary is how long a replica that starts waits for silent members before it votes: see membership_olddisk.go. With 0 it
	// exchanges no testimonies, and its term never leaps.
	Wary time.Duration
	// Seed draws the jitter of campaigns, and the leap of a term. Each start needs another one.
	Seed uint64
	// Space reports how much room the replica's disk has; nil means enough. Any
	// goroutine may call it, and often.
	Space func() Space
	// LogDivisor divides the log that the replica keeps for others, and the log between two checkpoints. It is
	// at least 1 for a log in memory, and 0 for one on disk.
	LogDivisor int
	// Alone makes the replica the only voter, whatever its log says. So it applies all
	// entries of its log. This serves to save the state of a group that can never have a
	// leader again. Such a replica must not serve clients.
	Alone bool

	logger *slog.Logger // for Raft's own lines; StartGroup sets it
}

// Validate reports everything wrong with o.
func (o Options) Validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("cluster: "+format, args...))
		}
	}
	check(o.Group != 0, "group id is 0")
	check(o.ID != 0, "replica id is 0")
	check(o.Era <= MaxEra, "era is %d, must be at most %d", o.Era, MaxEra)
	check(o.Tick > 0, "tick is %v, must be above 0", o.Tick)
	check(o.HeartbeatTicks > 0, "heartbeat is %d ticks, must be above 0", o.HeartbeatTicks)
	check(o.ElectionTicks >= 3*o.HeartbeatTicks, "election timeout is %d ticks, must be at least three heartbeats of %d ticks", o.ElectionTicks, o.HeartbeatTicks)
	return errors.Join(errs...)
}

// beats is the least number of keepalives in an election timeout that lets replicas
// be quiet. With it, a single late keepalive costs no leader its place.
const beats = 3

func (o Options) mayBeQuiet() bool {
	return o.Beat > 0 && o.electionTimeout() >= beats*int64(o.Beat)
}

func (o Options) electionTimeout() int64 {
	return int64(o.Tick) * int64(o.ElectionTicks)
}
