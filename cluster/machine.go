package cluster

// Now is the time of one input, read by the shell: the core has no clock.
type Now struct {
	Mono int64 // nanoseconds of this process's monotonic clock
	Wall int64 // nanoseconds since 1970; the median of the voters', where known
}

// Entry is one committed entry as a state machine sees it.
type Entry struct {
	Index uint64
	Term  uint64
	// Stamp is the cluster time T of the entry in nanoseconds since 1970. An entry with commands never
	// lowers it. From [LevelSteady] on, an entry without commands may set it to any time; see log_time.go.
	Stamp int64
	// Commands are the commands merged into the entry, in order. They alias the
	// entry: a machine may remember where they are, never the slices. Empty for
	// entries that are Raft's own.
	Commands [][]byte
	// Offsets holds, for each command, where it begins in the entry's data, so
	// that Log.Command(Index)[Offsets[i]:] finds it again.
	Offsets []uint32
}

// Machine is what a group replicates. It is called in the group's turns only.
//
// Apply must be deterministic: equal entries leave equal states and give equal
// results on every replica. An error from any method stops the replica before
// anything of the entry is confirmed.
type Machine[R any] interface {
	// Apply applies e, appends one result for each command to out and returns
	// it. It does not wait for a disk.
	Apply(e Entry, out []R) ([]R, error)
	State
}

// State is the part of a [Machine] that checkpoints and snapshots use.
type State interface {
	// Changed yields the pages that changed since the last call, in any order, with a
	// nil value for a removed page. The key is valid during the call of yield only. The
	// log keeps the value, so nobody may change it. No key is empty or begins with a zero byte.
	Changed(yield func(key, value []byte))
	// Dead yields, once each, the indexes of entries that have become unneeded since
	// the last call. It yields only entries that Live has yielded, or would have.
	Dead(yield func(index uint64))
	// Live yields, ascending, the indexes in r of entries that a message needs.
	Live(r Range, yield func(index uint64))
	// Load replaces the state: Reset, then LoadPage for each page, then Loaded.
	Reset()
	LoadPage(key, value []byte) error
	Loaded(applied uint64) error
	// Hash returns the hash of the state, equal on replicas with equal state.
	Hash() uint64
}

// Extended is implemented by machines whose state may have pages of a kind that earlier
// versions do not know. Such versions must not open a directory with these pages.
type Extended interface {
	// Extended reports whether the state has such pages now.
	Extended() bool
	// StateLevel returns the replicated level of the state, up to [NewestLevel]. Versions that do not
	// know the level must not open the directory either.
	StateLevel() uint32
}

// Lazy is implemented by machines that can leave the encoding of pages to the log.
type Lazy interface {
	// ChangedLazily is Changed, but may give a page to later instead of yield.
	ChangedLazily(yield func(key, value []byte), later func(key []byte, value LazyValue))
}

// Hurried is implemented by machines in which small entries can change much of the state.
type Hurried interface {
	// WantsCheckpoint reports whether a later checkpoint would take too long a turn. Changed ends that.
	WantsCheckpoint() bool
}

// NewestLevel is the highest level that a machine of this version can have.
const NewestLevel = 5

// MinimumLevel is the lowest level at which a group serves clients. Data of a lower level rises to it at its first start.
const MinimumLevel = 4

// Dated is implemented by machines that can load a state with a time of its own.
type Dated interface {
	// StateTime returns the cluster time T of the state. Below [LevelSteady], the leader's stamps continue from there.
	StateTime() int64
}

// Leading is the additional work of a machine while its replica leads. All its state
// is volatile and may be lost at any moment. It is called in the group's turns only.
type Leading interface {
	// Lead is called when this replica leads and has applied the first entry of its
	// term. By then it knows everything that earlier leaders promised.
	Lead(term uint64, now Now)
	// Unlead is called when leadership is lost. It is not called again before the
	// next Lead.
	Unlead()
	// Commands appends the commands that the machine wants replicated. piggyback says
	// that an entry is sent anyway, so any command may join it. Otherwise only commands
	// that are due at now are appended.
	Commands(dst [][]byte, piggyback bool, now Now) [][]byte
	// Deadline returns when, in Now.Mono, Commands or Settled should run even if
	// nothing else happens; 0 is never.
	Deadline() int64
	// Settled is called after a round of inputs, so that the machine can deliver
	// messages. quorum says that this leader heard a majority within the election
	// timeout.
	Settled(quorum bool, now Now)
}
