package store

import (
	"fmt"

	"google.golang.org/protobuf/proto"
)

// Kinds of commands: the first byte. They are in the log for ever. Each has a row in commandKinds.
const (
	// Fixed commands. Machine.apply has a case for each.
	kindPublish        = 1  // store u64, session u64, attempt u32, sequence u64, batch
	kindSettle         = 2  // durable u64, then first u64, last u64 for each range
	kindRelease        = 3  // durable u64, counted u8, then ranges
	kindWatermark      = 4  // durable u64, id u64
	kindLoadPart       = 5  // load u64, number u64, section u8, records u32, content of a block
	kindPublishControl = 6  // as Publish; the messages may have a TTL, a time of delivery and a key
	kindTransact       = 7  // see transact.go
	kindHold           = 8  // durable u64, delay i64, then ranges; see expiry.go
	kindRaise          = 9  // level u32; see Level
	kindHolder         = 10 // durable u64, holder u64, holds u8; see delivery_holders.go
	kindMark           = 11 // durable u64, id u64
	kindCompact        = 12 // see AppendCompact
	kindLease          = 13 // see delivery_leases.go
	kindForward        = 14 // store u64, source, positions, batch; see Forward
	kindDelays         = 15 // from i64, length u32, marks, a command with messages; see Delays

	// Protobuf commands, of api/state/v1.
	kindOpenSession       = 16
	kindCloseSession      = 17
	kindCreateDurable     = 18
	kindDeleteDurable     = 19
	kindAttach            = 20
	kindDetach            = 21
	kindDeploy            = 22
	kindChecksum          = 23
	kindTick              = 24
	kindSuspend           = 25
	kindResume            = 26
	kindLoadBegin         = 27
	kindLoadCommit        = 28
	kindLoadAbort         = 29
	kindAdoptDurable      = 30
	kindAccess            = 31
	kindDefine            = 32
	kindAdvance           = 33
	kindPurge             = 34
	kindRewind            = 35
	kindBackfill          = 36
	kindCreateDurableFrom = 37
	kindPause             = 38
	kindNoLocal           = 39
	kindJoin              = 40
	kindLeave             = 41
	kindAssign            = 42
	kindSeal              = 43
	kindFork              = 44
	kindSettleLink        = 45

	// Further fixed commands.
	kindPublishWanted = 46 // as PublishControl; see AppendPublishWantedHeader
	kindRankWatermark = 47 // durable u64, id u64, rank u8

	// Further protobuf commands.
	kindChangeDurable = 48
	kindDeleteIdle    = 49

	// Fixed commands of level 3.
	kindTrim      = 50 // as Settle
	kindEvictKeys = 51 // store u64, keep u64
	kindBelated   = 52 // as Forward, with Resent and Trail before the batch

	// Fixed commands of level 4.
	kindIdle = 53 // durable u64

	// Protobuf commands of level 5.
	kindCloseStores  = 54
	kindReopenStores = 55
)

// commandKind describes the commands of one kind. The zero value is a kind of a newer version.
type commandKind struct {
	feature feature
	level   Level        // below it, the command is invalid
	what    string       // names the command in that answer
	proto   protoCommand // of a protobuf command
	subject subject      // of a fixed command
}

// feature says what the servers of all replicas must know before a leader proposes a command.
type feature uint8

const (
	firstRelease  feature = iota + 1 // every release knows the command
	ownFeature                       // servers announce the command itself
	extendedState                    // the command makes the state extended; see Machine.Extended
)

// subject says what the first number of a fixed command names.
type subject uint8

const (
	aStore subject = iota + 1
	aDurable
)

// commandKinds has a row for each kind that this version can apply. A new kind belongs to the
// extended state, and needs a level that no release has.
var commandKinds [256]commandKind

// An initializer would be a cycle, because a Fork applies the definition in it.
func init() {
	commandKinds = [256]commandKind{
		kindPublish:        {feature: firstRelease, subject: aStore},
		kindSettle:         {feature: firstRelease, subject: aDurable},
		kindRelease:        {feature: firstRelease, subject: aDurable},
		kindWatermark:      {feature: firstRelease, subject: aDurable},
		kindLoadPart:       {feature: firstRelease},
		kindPublishControl: {feature: extendedState, subject: aStore},
		kindTransact:       {feature: extendedState},
		kindHold:           {feature: extendedState, subject: aDurable},
		kindRaise:          {feature: extendedState},
		kindHolder:         {feature: extendedState, subject: aDurable, level: LevelHolders, what: "a holder"},
		kindMark:           {feature: extendedState, subject: aDurable, level: LevelHolders, what: "a mark"},
		kindCompact:        {feature: extendedState, level: LevelCompact, what: "a compaction"},
		kindLease:          {feature: extendedState, subject: aDurable, level: LevelLeases, what: "a lease"},
		kindForward:        {feature: extendedState, subject: aStore, level: LevelLinks, what: "a link"},
		kindDelays:         {feature: extendedState, level: LevelSteady, what: "a delay"},
		kindPublishWanted:  {feature: extendedState, subject: aStore, level: LevelUnwanted, what: "a publish that must be wanted"},
		kindRankWatermark:  {feature: extendedState, subject: aDurable, level: LevelQueues, what: "a priority"},
		kindTrim:           {feature: extendedState, subject: aDurable, level: LevelTrim, what: "a trim"},
		kindEvictKeys:      {feature: extendedState, subject: aStore, level: LevelEvictKeys, what: "an eviction of keys"},
		kindBelated:        {feature: extendedState, subject: aStore, level: LevelBelated, what: "a recovered message of a link"},
		kindIdle:           {feature: extendedState, subject: aDurable, level: LevelIdle, what: "an idle durable"},

		kindOpenSession:       {feature: firstRelease, proto: applying((*Machine).openSession)},
		kindCloseSession:      {feature: firstRelease, proto: applying((*Machine).closeSession)},
		kindCreateDurable:     {feature: firstRelease, proto: applying((*Machine).createDurable)},
		kindDeleteDurable:     {feature: firstRelease, proto: fallible((*Machine).deleteDurable)},
		kindAttach:            {feature: firstRelease, proto: applying((*Machine).attachTo)},
		kindDetach:            {feature: firstRelease, proto: applying((*Machine).detach)},
		kindDeploy:            {feature: firstRelease, proto: fallible((*Machine).deployWithoutRules)},
		kindChecksum:          {feature: firstRelease, proto: applying((*Machine).checksum)},
		kindTick:              {feature: firstRelease, proto: applying((*Machine).tick)},
		kindSuspend:           {feature: firstRelease, proto: applying((*Machine).suspend)},
		kindResume:            {feature: firstRelease, proto: applying((*Machine).resume)},
		kindLoadBegin:         {feature: firstRelease, proto: applying((*Machine).loadBegin)},
		kindLoadCommit:        {feature: firstRelease, proto: applying((*Machine).loadCommit)},
		kindLoadAbort:         {feature: firstRelease, proto: applying((*Machine).loadAbort)},
		kindAdoptDurable:      {feature: ownFeature, proto: applying((*Machine).adoptDurable)},
		kindAccess:            {feature: ownFeature, proto: applying((*Machine).setAccess)},
		kindDefine:            {feature: extendedState, proto: fallible((*Machine).define)},
		kindAdvance:           {feature: extendedState, proto: fallible((*Machine).advanceTo)},
		kindPurge:             {feature: extendedState, proto: fallible((*Machine).purge)},
		kindRewind:            {feature: extendedState, proto: applying((*Machine).rewind)},
		kindBackfill:          {feature: extendedState, proto: applying((*Machine).backfill)},
		kindCreateDurableFrom: {feature: extendedState, proto: applying((*Machine).createDurableFrom)},
		kindPause:             {feature: extendedState, proto: applying((*Machine).pause)},
		kindNoLocal:           {feature: extendedState, proto: applying((*Machine).noLocal)},
		kindJoin:              {feature: extendedState, proto: applying((*Machine).join)},
		kindLeave:             {feature: extendedState, proto: applying((*Machine).leave)},
		kindAssign:            {feature: extendedState, proto: applying((*Machine).assign)},
		kindSeal:              {feature: extendedState, proto: applying((*Machine).seal), level: LevelSeal, what: "a seal"},
		kindFork:              {feature: extendedState, proto: fallible((*Machine).fork), level: LevelFork, what: "a fork"},
		kindSettleLink:        {feature: extendedState, proto: fallible((*Machine).settleLink), level: LevelLinks, what: "a link"},
		kindChangeDurable:     {feature: extendedState, proto: applying((*Machine).changeDurable), level: LevelQueues, what: "a change of a durable"},
		kindDeleteIdle:        {feature: extendedState, proto: fallible((*Machine).deleteIdle), level: LevelQueues, what: "a deletion of an idle durable"},
		kindCloseStores:       {feature: extendedState, proto: applying((*Machine).closeStores), level: LevelClose, what: "a closure"},
		kindReopenStores:      {feature: extendedState, proto: applying((*Machine).reopenStores), level: LevelClose, what: "a closure"},
	}
}

// known reports whether this version can apply commands of a kind.
func known(kind byte) bool { return commandKinds[kind].feature != 0 }

// extends reports whether a command makes the state extended.
func extends(c []byte) bool { return len(c) > 0 && commandKinds[c[0]].feature == extendedState }

// protoCommand is the message of a protobuf command, and the method that applies it.
type protoCommand struct {
	empty func() proto.Message
	apply func(*Machine, proto.Message) (Result, error)
}

// pointerTo is the pointer to a protobuf message of type C.
type pointerTo[C any] interface {
	*C
	proto.Message
}

// applying returns the command that a method applies.
func applying[C any, P pointerTo[C]](apply func(*Machine, P) Result) protoCommand {
	return fallible(func(m *Machine, c P) (Result, error) { return apply(m, c), nil })
}

// fallible is applying for a method that can find the state damaged.
func fallible[C any, P pointerTo[C]](apply func(*Machine, P) (Result, error)) protoCommand {
	return protoCommand{
		empty: func() proto.Message { return P(new(C)) },
		apply: func(m *Machine, c proto.Message) (Result, error) { return apply(m, c.(P)) },
	}
}

// decodeProto decodes a protobuf command. It returns nil for a command of another kind.
func decodeProto(c []byte) (_ proto.Message, ok bool) {
	empty := commandKinds[c[0]].proto.empty
	if empty == nil {
		return nil, false
	}
	m := empty()
	return m, proto.Unmarshal(c[1:], m) == nil
}

// applyProto applies a protobuf command.
func (m *Machine) applyProto(c []byte) (Result, error) {
	kind := &commandKinds[c[0]]
	switch decoded, ok := decodeProto(c); {
	case !ok:
		return invalid(fmt.Sprintf("command of kind %d does not decode", c[0])), nil
	case m.level < kind.level:
		return m.tooLow(kind), nil
	default:
		return kind.proto.apply(m, decoded)
	}
}
