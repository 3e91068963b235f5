package store

import (
	"fmt"

	"github.com/perdure/perdure/message"
)

// Code is the outcome of a command. Codes are equal on all replicas. No code is an
// error of the replica.
type Code uint8

const (
	// OK means that the command was applied.
	OK Code = iota
	// Invalid means that the command does not decode or makes no sense. It changed
	// nothing, and was counted.
	Invalid
	// NoSuchStore means that the store does not exist, or was deleted.
	NoSuchStore
	// NoSuchDurable means that the durable does not exist, or was deleted.
	NoSuchDurable
	// Corrupt means that a batch does not parse. It closed the attempt.
	Corrupt
	// StoreFull means that a limit of the store is reached. It closed the
	// attempt.
	StoreFull
	// SequenceGap means that sequences are missing between Last and this one. Nothing
	// changed; continue at Last+1.
	SequenceGap
	// SequenceReused means that the sequence was used for another batch.
	SequenceReused
	// ReceiptForgotten means that the batch was accepted before, so long ago that its
	// ids are no longer known.
	ReceiptForgotten
	// Aborted means that an earlier batch of the same attempt was rejected. Continue
	// under the next attempt, at Last+1.
	Aborted
	// SessionUnknown means that the session expired, was closed or belongs to
	// another store.
	SessionUnknown
	// EpochChanged means that the store has opened a new epoch since the leader read
	// the epoch.
	EpochChanged
	// KindMismatch means that the durable is of another kind.
	KindMismatch
	// MatcherMismatch means that the durable has another matcher.
	MatcherMismatch
	// InvalidMatcher means that the matcher does not parse.
	InvalidMatcher
	// InvalidName means that the name breaks a rule.
	InvalidName
	// DurableLimit means that the store already has as many dynamic durables as it may
	// have.
	DurableLimit
	// StaticDurable means that the durable belongs to the realm definition. Only a new
	// definition can delete it.
	StaticDurable
	// Detached means that another attachment has replaced this one.
	Detached
	// Stale means that a definition of this revision or a newer one was deployed
	// before.
	Stale
	// NameTaken means that a definition was deployed, but without the durables whose
	// names belong to dynamic ones. Detail lists their names.
	NameTaken
	// Diverged means that this replica's hash differed from the leader's.
	Diverged
	// Suspended means that the cluster is suspended. A refused Publish closes its
	// attempt; nothing else changes.
	Suspended
	// NotSuspended means that the command needs a suspended cluster.
	NotSuspended
	// Loading means that a saved state is being loaded. As the answer to a load, it
	// means another state.
	Loading
	// NoSuchLoad means that no load with this id is under way.
	NoSuchLoad
	// NotEmpty means that a store has been used, and the command must not replace it.
	NotEmpty
	// LoadRefused means that the loaded state contradicts itself or the definition. It
	// was discarded, and nothing changed.
	LoadRefused
	// ReadOnly means that the store is read-only. A refused Publish closes its attempt;
	// nothing else changes.
	ReadOnly
	// Conflict means that a condition of a transaction does not hold. Nothing changed.
	Conflict
	// NoRetention means that the store keeps only what durables want, so that nothing can be
	// replayed.
	NoRetention
	// Fenced means that a client no longer holds its lock, or is no longer the active member of its
	// group. Nothing changed.
	Fenced
	// Sealed means that the store has moved to another group. Nothing changed.
	Sealed
	// Declined means that the leader has refused a transaction unless it is a repeat, and that its publish
	// key is new. Nothing changed.
	Declined
	// Unwanted means that the store would have dropped a message, and that the publisher or the store demands a refusal. A
	// refused Publish closes its attempt; nothing else changes.
	Unwanted
	// KeyForgotten means that the store may have evicted the automatic key of a transaction. Nothing changed, but
	// the store may have carried the transaction out before.
	KeyForgotten
	// Undeliverable means that a message cannot wait as its publisher asks; see delay_undeliverable.go. A refused Publish closes its
	// attempt; nothing else changes.
	Undeliverable
	// StartGone means that the retention has dropped the start of a replay since the leader checked it. Nothing changed.
	StartGone
)

var codeNames = [...]string{
	"ok", "invalid", "no such store", "no such durable", "corrupt", "store full", "sequence gap",
	"sequence reused", "receipt forgotten", "aborted", "session unknown", "epoch changed",
	"kind mismatch", "matcher mismatch", "invalid matcher", "invalid name", "durable limit",
	"static durable", "detached", "stale", "name taken", "diverged", "suspended",
	"not suspended", "loading", "no such load", "not empty", "load refused",
	"read-only", "conflict", "no retention", "fenced", "sealed", "declined", "unwanted", "key forgotten",
	"undeliverable", "start gone",
}

// String returns the code in words.
func (c Code) String() string {
	if int(c) < len(codeNames) {
		return codeNames[c]
	}
	return fmt.Sprintf("code %d", uint8(c))
}

// Limit says which limit has refused a command. A session does not remember it, so the answer to a repeat has none.
type Limit uint8

// The limits.
const (
	OfStore       Limit = iota + 1 // its messages or bytes
	OfDurable                      // its messages or bytes
	OfReserve                      // a worker has asked for the reserve in vain
	OfPublishKeys                  // their number
)

// Result is the answer to one command. The command determines which fields are set; the
// others are zero.
type Result struct {
	Code       Code
	Interested bool  // Publish: some durable wants some of the batch
	Duplicate  bool  // Publish: it was accepted before; First, Count and Interested are as they were then
	Created    bool  // CreateDurable: it did not exist before
	KeyReused  bool  // Transact: the Conflict is that the store has the publish key with other content
	Gone       bool  // Transact: with Conflict, a message that it acknowledges can no longer be acknowledged
	Limit      Limit // of StoreFull

	Count   uint32     // Publish: messages, their ids are First and on
	First   message.ID // Publish: id of the first message
	Attempt uint32     // Publish, OpenSession: current attempt of the session
	Removed uint32     // Transact: keys that were there and were deleted
	Session uint64     // Publish, OpenSession
	// Last is the last accepted sequence of the session for Publish, the hash for
	// Checksum, for the commands of a load the part that is wanted next, and for Purge and a
	// Transact without a session how many messages were deleted.
	Last    uint64
	Durable uint64 // the durable that the command concerns
	Attach  uint64 // Attach: the number of the attachment
	Posts   Posts  // Transact: the first id of each batch
	Detail  string // what was wrong; empty when OK

	DurableName string // with the limit OfDurable

	Unwanted Marks // Publish, Transact: the dropped messages, if Interested says that others are wanted

	positions string // Forward: see [Result.Positions]; a string, so that results can be compared
}

func storeFull(limit Limit, detail string) Result {
	return Result{Code: StoreFull, Limit: limit, Detail: detail}
}

// durableFull returns the refusal by a limit of d. The text continues a sentence about d.
func durableFull(d *durableState, format string, args ...any) Result {
	detail := fmt.Sprintf("durable %q of store %q ", d.name, d.store.spec.name) + fmt.Sprintf(format, args...)
	if d.link != nil {
		detail = fmt.Sprintf("link %q from store %q to %q ", d.link.Name, d.store.spec.name, d.link.To) + fmt.Sprintf(format, args...)
	}
	return Result{Code: StoreFull, Limit: OfDurable, Durable: d.id, DurableName: d.name, Detail: detail}
}

func noDurable(id uint64) Result {
	return Result{Code: NoSuchDurable, Durable: id, Detail: fmt.Sprintf("durable %d does not exist", id)}
}

// invalid returns the result for a command that makes no sense.
func invalid(why string) Result { return Result{Code: Invalid, Detail: why} }

func noStore(id uint64) Result {
	return Result{Code: NoSuchStore, Detail: fmt.Sprintf("store %d does not exist", id)}
}
