package sim

import (
	"fmt"
	"slices"
	"strings"
)

// Event is something that must happen in some runs. Without it, the simulation would
// test little.
type Event int

const (
	LeaderCrashed Event = iota
	AllCrashed
	SnapshotSent
	SnapshotBroken
	SnapshotInstalled
	EntriesCollected
	RetryHitWindow
	ReceiptForgotten
	BatchRejected
	AttemptAborted
	SequenceGap
	SequenceReused
	SessionExpired
	SessionGivenUp
	Redelivered
	RedeliveredAfterFailover
	PossibleCount
	UnsyncedLost
	QueuedLost
	FenceSeen
	LeaderIsolated
	LeaderChanged
	Transferred
	SilentDeath
	ForceClosed
	NotOwner
	SettledMeanwhile
	DurableCreated
	DurableDeleted
	ChecksumApplied
	ClockJumped
	TimeCorrected
	HourPassed
	WatermarkRaised
	MessageReturned
	Doomed
	PoisonApplied
	WithoutSession
	StoreDropped
	LameNode
	WentQuiet
	QuietLeaderLost
	QuietBroken
	FlowCut
	ClusterSuspended
	SuspendedQuiet
	DeliveriesRecalled
	PublishSuspended
	AttachSuspended
	BackupCompared
	BackupRefused
	DurableAdopted
	AdoptionWaited
	SeatTaken
	SeatTakenAgain
	Grown
	Shrunk
	Moved
	MajorityLost
	ColdStart
	ColdStartResizing
	QuorumForced
	ForcedWithout
	ForcedResizing
	StrandedEnded
	EpochInterrupted
	BeganEmpty
	BeganAgain
	EpochLoaded
	UncommittedKept
	ConfirmedLost
	SessionOfEpoch
	FollowerRead
	ReaderJoined
	ReaderQuiet
	StoresSwitched
	PublishReadOnly
	MessageExpired
	MessageHeld
	MessageDiscarded
	BatchMoved
	CompactionStale
	DeliveryMoved
	HollowRead
	HollowSaved
	MessagePurged
	MessageReplayed
	TransactionRepeated
	TransactionRefused
	PublishKeyRepeated
	PublishKeyConflict
	UnwantedCounted
	UnwantedRefused
	LetterStored
	LettersFull
	LetterRedriven
	AckTimedOut
	KeyQueued
	DeletionWatched
	ValuesConflated
	MapRead
	JobsInherited
	HolderReturned
	HolderLate
	HolderCrashed
	StreamInterrupted
	CustodyChecked
	LeaseLapsed
	LeaseInherited
	LapseUnrecorded
	LevelOvertook
	PrioritiesSwitched
	ExpiredLetter
	DiscardedLetter
	HeldCondemned
	CondemnedAcknowledged
	CondemnedReplayed
	PurgeSpared
	DurableRefused
	MatcherChanged
	OwnDurableChanged
	PoolFilled
	AskedBeyondCredit
	TurnCame
	JobStayed
	LockStolen
	LockKept
	WriteWithToken
	WriteFenced
	LinkRefused
	LinkCommandLate
	LinkCutForHours
	LinkBatchMoved
	LinkedStoreMoved
	LinkSourceRestored
	LinkRewound
	SiteSwitched
	PromotedLossless
	PromotionRepeated
	ChoreLeft
	TemplateRefused
	RetentionRefused
	BacklogRefused
	BuiltinLetter
	events
)

var eventNames = [events]string{
	"leader crashed", "all crashed", "snapshot sent", "snapshot broken off", "snapshot installed", "entries collected",
	"retry hit the dedup window", "receipt forgotten", "batch rejected", "attempt aborted", "sequence gap", "sequence reused",
	"session expired", "session given up", "redelivery", "redelivery after failover", "possible count above 0",
	"written and not synced lost", "queued write lost", "fence seen", "leader isolated", "leader changed", "leadership transferred",
	"silent death of a client", "subscriber force-closed", "acknowledgement of another's message", "settled before it was sent",
	"durable created", "durable deleted", "checksum applied", "clock jumped", "time corrected", "an hour passed at once",
	"watermark raised by a command", "message given back",
	"crash at a bad moment", "command that makes no sense applied", "batch without a session", "store dropped",
	"liveness with a lame replica", "group went quiet", "leader of a quiet group crashed", "quiet group roused after a fault",
	"flow of one direction cut", "cluster suspended", "suspended and everything settled", "deliveries taken back by a suspension",
	"batch refused by a suspended cluster", "subscriber refused by a suspended cluster",
	"backup compared with the log", "backup refused by a replica that installs a snapshot",
	"durable adopted", "adoption waited for a server that does not know it",
	"new replica took over a seat", "new replica replaced one that had taken over",
	"group of three grew to five", "group of five shrank to three", "node replaced by another",
	"majority lost its data", "cold start", "cold start while the group was getting other nodes",
	"forced quorum", "forced quorum without a missing server", "forced quorum while the group was getting other nodes",
	"stranded replica ended",
	"formation of an epoch interrupted", "epoch began without messages", "epoch began with the state of the one before", "state of an epoch loaded",
	"entry kept that was not known to be committed", "confirmed batch lost with a majority", "session of an earlier epoch refused",
	"read confirmed by a follower", "read replica joined", "read replica went quiet",
	"stores became read-only or read-write", "batch refused by a read-only store",
	"message expired", "message held back after a failure", "message discarded",
	"batch moved by compaction", "compaction came too late", "delivery followed its batch", "compacted batch read", "batch saved without its dead messages",
	"message purged", "message replayed", "transaction recognised as repeated", "transaction refused",
	"repeat recognised by its publish key", "publish key used for other content",
	"unwanted message counted", "unwanted message refused",
	"dead letter stored", "dead-letter store full", "dead letter redriven", "delivery timed out", "message waited for its key",
	"deletion of a key watched", "values conflated", "map read", "epoch began with pending jobs",
	"holder returned and kept messages", "holder returned late or never", "holder crashed", "stream interrupted by its server", "message checked against other holders",
	"lease ended by its time", "lease ended under a later leader", "leader killed between the end of a lease and its record",
	"message passed by one of a higher level", "priorities began or ended with a backlog", "letter of an expired message", "letter of a discarded message",
	"held message condemned", "condemned message acknowledged", "condemned message replayed", "message spared by a purge", "publish refused by a full durable",
	"matcher changed with a backlog", "dynamic durable changed", "pool filled", "message asked for beyond the credit",
	"turn of a waiting subscriber came", "job redelivered within its group", "lock stolen", "lock kept on another stream",
	"write with a token stored", "write fenced",
	"link refused by its destination", "late command of a link refused", "link cut for two hours before an answer", "batch moved while a link read it",
	"linked store moved", "source of a link restored", "link sent retained messages again",
	"site switched", "lossless promotion", "unfinished promotion repeated",
	"entry left a chore",
	"publish refused by the limit of a template", "publish refused for a retention", "publish refused by a full link", "letter in the built-in store",
}

func (e Event) String() string { return eventNames[e] }

// Seen counts events.
type Seen [events]int

// Add adds the counts of another run.
func (s *Seen) Add(o Seen) {
	for i := range s {
		s[i] += o[i]
	}
}

// Missing returns the events that never happened.
func (s *Seen) Missing() (out []Event) {
	for i, n := range s {
		if n == 0 {
			out = append(out, Event(i))
		}
	}
	return out
}

// String lists the counts, one to a line.
func (s Seen) String() string {
	var b strings.Builder
	for i, n := range s {
		fmt.Fprintf(&b, "%9d  %v\n", n, Event(i))
	}
	return b.String()
}

// counters counts the events of one run.
type counters struct {
	seen  Seen
	terms []uint64
}

func newCounters() *counters { return &counters{} }

func (c *counters) hit(e Event) { c.seen[e]++ }

func (c *counters) led(term uint64) {
	if len(c.terms) > 0 && !slices.Contains(c.terms, term) {
		c.hit(LeaderChanged)
	}
	c.terms = append(c.terms, term)
}

// Seen returns the counts.
func (c *counters) Seen() Seen { return c.seen }
