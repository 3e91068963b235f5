package store

import (
	"encoding/binary"
	"fmt"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// Lengths of the headers before batches and ranges. All numbers of the fixed
// commands are little endian, as in batches.
const (
	publishHeader = 1 + 8 + 8 + 4 + 8
	settleHeader  = 1 + 8
	releaseHeader = 1 + 8 + 1
	watermarkLen  = 1 + 8 + 8
	partHeader    = 1 + 8 + 8 + 1 + 4
	rangeLen      = 16
)

// Range is the ids from First to Last, both included.
type Range = durable.Range

// AppendPublish appends a Publish: store batch under (session, attempt, sequence).
// Session 0 means that no session detects duplicates, so every call stores a new batch.
// The server allows that for noconfirm stores only.
func AppendPublish(dst []byte, store, session uint64, attempt uint32, sequence uint64, batch []byte) []byte {
	dst = AppendPublishHeader(dst, store, session, attempt, sequence)
	return append(dst, batch...)
}

// PublishHeaderLen is the length of a Publish without its batch.
const PublishHeaderLen = publishHeader

// AppendPublishHeader appends a Publish without its batch.
func AppendPublishHeader(dst []byte, store, session uint64, attempt uint32, sequence uint64) []byte {
	return appendSequenced(dst, kindPublish, store, session, attempt, sequence)
}

// appendSequenced appends the header of a command that a session numbers.
func appendSequenced(dst []byte, kind byte, store, session uint64, attempt uint32, sequence uint64) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(append(dst, kind), store)
	dst = le.AppendUint64(dst, session)
	dst = le.AppendUint32(dst, attempt)
	return le.AppendUint64(dst, sequence)
}

// AppendPublishMoreHeader appends a PublishControl without its batch. It acts as a
// Publish does, and messages may have a TTL, a time of delivery and a key. As with every command
// of the extended state, the servers of all replicas must know it.
func AppendPublishMoreHeader(dst []byte, store, session uint64, attempt uint32, sequence uint64) []byte {
	return appendSequenced(dst, kindPublishControl, store, session, attempt, sequence)
}

// AppendSettle appends a Settle: the durable no longer needs the messages in ranges.
// Settling messages that are not pending succeeds without effect.
func AppendSettle(dst []byte, durable uint64, ranges []Range) []byte {
	dst = binary.LittleEndian.AppendUint64(append(dst, kindSettle), durable)
	return appendRanges(dst, ranges)
}

// AppendRelease appends a Release: deliveries of ranges have ended without an
// acknowledgement. counted adds one to the ended deliveries of each message.
func AppendRelease(dst []byte, durable uint64, ranges []Range, counted bool) []byte {
	dst = binary.LittleEndian.AppendUint64(append(dst, kindRelease), durable)
	return appendRanges(append(dst, byte(flags(counted))), ranges)
}

// AppendWatermark appends a Watermark: the leader may deliver up to id.
func AppendWatermark(dst []byte, durable uint64, id message.ID) []byte {
	dst = binary.LittleEndian.AppendUint64(append(dst, kindWatermark), durable)
	return binary.LittleEndian.AppendUint64(dst, uint64(id))
}

func appendRanges(dst []byte, ranges []Range) []byte {
	for _, r := range ranges {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(r.First))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(r.Last))
	}
	return dst
}

// AppendOpenSession appends an OpenSession. The result's Session is a new id. It is
// greater than above, which the leader takes from its clock. So a publisher of one
// cluster never finds the session of another cluster whose state was loaded there.
func AppendOpenSession(dst []byte, store uint64, epoch uint16, above uint64) []byte {
	return appendProto(dst, kindOpenSession, &statepb.OpenSession{Store: store, Epoch: uint32(epoch), Above: above})
}

// AppendCloseSession appends a CloseSession.
func AppendCloseSession(dst []byte, session uint64) []byte {
	return appendProto(dst, kindCloseSession, &statepb.CloseSession{Session: session})
}

// AppendCreateDurable appends a CreateDurable.
func AppendCreateDurable(dst []byte, c *statepb.CreateDurable) []byte {
	return appendProto(dst, kindCreateDurable, c)
}

// AppendDeleteDurable appends a DeleteDurable.
func AppendDeleteDurable(dst []byte, durable uint64) []byte {
	return appendProto(dst, kindDeleteDurable, &statepb.DeleteDurable{Durable: durable})
}

// AppendDeleteIdle appends a DeleteIdleDurable, which needs [LevelQueues].
func AppendDeleteIdle(dst []byte, durable, matched uint64) []byte {
	return appendProto(dst, kindDeleteIdle, &statepb.DeleteIdleDurable{Durable: durable, Matched: matched})
}

// AppendAttach appends an Attach. The client chose process, which identifies the client
// process, and nonce, which identifies the subscription. The same pair twice is the
// same attachment.
func AppendAttach(dst []byte, durable, process, nonce uint64) []byte {
	return appendProto(dst, kindAttach, &statepb.Attach{Durable: durable, Process: process, Nonce: nonce})
}

// AppendDetach appends a Detach of the attachment with that number.
func AppendDetach(dst []byte, durable, attach uint64) []byte {
	return appendProto(dst, kindDetach, &statepb.Detach{Durable: durable, Attach: attach})
}

// AppendDeploy appends a Deploy.
func AppendDeploy(dst []byte, d *statepb.Deploy) []byte { return appendProto(dst, kindDeploy, d) }

// AppendAdoptDurable appends an AdoptDurable. A replica of an earlier version stops at
// it, so it may be proposed only when the servers of all replicas have said that they
// know it.
func AppendAdoptDurable(dst []byte, c *statepb.AdoptDurable) []byte {
	return appendProto(dst, kindAdoptDurable, c)
}

// AppendAccess appends an Access. As with an AdoptDurable, the servers of all replicas must
// know it.
func AppendAccess(dst []byte, c *statepb.Access) []byte { return appendProto(dst, kindAccess, c) }

// AppendDefine appends a Define: a Deploy with the rules of its stores and durables. As
// with every command of the extended state, the servers of all replicas must know it.
func AppendDefine(dst []byte, d *statepb.Deploy, rules *statepb.RuleSet) []byte {
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(rules)
	if err != nil {
		return append(dst, kindDefine, 0) // as in appendProto
	}
	return appendProto(dst, kindDefine, &statepb.Define{Deploy: d, Rules: encoded})
}

// AppendRewind appends a Rewind.
func AppendRewind(dst []byte, durable uint64, from *statepb.Start) []byte {
	return appendProto(dst, kindRewind, &statepb.Rewind{Durable: durable, Start: from})
}

// AppendBackfill appends a Backfill.
func AppendBackfill(dst []byte, c *statepb.Backfill) []byte {
	return appendProto(dst, kindBackfill, c)
}

// AppendCreateDurableFrom appends a CreateDurableFrom. Without a start, the durable begins with
// new messages.
func AppendCreateDurableFrom(dst []byte, c *statepb.CreateDurable, from *statepb.Start) []byte {
	return appendProto(dst, kindCreateDurableFrom, &statepb.CreateDurableFrom{Create: c, Start: from})
}

// AppendAdvance appends an Advance, which ends what is due. used are dynamic durables
// that have subscribers, ascending.
func AppendAdvance(dst []byte, used []uint64) []byte {
	return appendProto(dst, kindAdvance, &statepb.Advance{Used: used})
}

// AppendChecksum appends a Checksum, which lets replicas compare their states. index
// and hash are the result of [Machine.Checksum] for the previous Checksum, or 0, 0 if
// there was none.
func AppendChecksum(dst []byte, index, hash uint64) []byte {
	return appendProto(dst, kindChecksum, &statepb.Checksum{Index: index, Hash: hash})
}

// AppendTick appends a Tick. keep are the sessions whose publishers are connected but
// idle.
func AppendTick(dst []byte, keep []uint64) []byte {
	return appendProto(dst, kindTick, &statepb.Tick{Keep: keep})
}

// AppendSuspend appends a Suspend. grace is how long the leader waits for
// acknowledgements of what was delivered, in nanoseconds.
func AppendSuspend(dst []byte, grace int64) []byte {
	return appendProto(dst, kindSuspend, &statepb.Suspend{GraceMs: uint64(grace / 1e6)})
}

// AppendSuspendUnused appends a Suspend that is refused with NotEmpty if a store has
// been used. So a cluster that was suspended by it contains nothing.
func AppendSuspendUnused(dst []byte, grace int64) []byte {
	return appendProto(dst, kindSuspend, &statepb.Suspend{GraceMs: uint64(grace / 1e6), Unused: true})
}

// AppendResume appends a Resume.
func AppendResume(dst []byte) []byte { return appendProto(dst, kindResume, &statepb.Resume{}) }

// AppendLoadBegin appends a LoadBegin. The result's Last is the number of the next
// part: 0, unless an interrupted load continues.
func AppendLoadBegin(dst []byte, c *statepb.LoadBegin) []byte {
	return appendProto(dst, kindLoadBegin, c)
}

// LoadPartHeaderLen is the length of a LoadPart without the content of its block.
const LoadPartHeaderLen = partHeader

// AppendLoadPart appends a LoadPart: the content of a block of a saved state. The
// blocks behind the manifest are parts 0, 1 and so on. A part may come twice.
func AppendLoadPart(dst []byte, load, number uint64, b *statefile.Block) []byte {
	dst = binary.LittleEndian.AppendUint64(append(dst, kindLoadPart), load)
	dst = binary.LittleEndian.AppendUint64(dst, number)
	dst = binary.LittleEndian.AppendUint32(append(dst, byte(b.Section)), b.Count)
	return append(dst, b.Content...)
}

// AppendLoadCommit appends a LoadCommit of a load of so many parts.
func AppendLoadCommit(dst []byte, load, parts uint64) []byte {
	return appendProto(dst, kindLoadCommit, &statepb.LoadCommit{Load: load, Parts: parts})
}

// AppendLoadCommitOf is AppendLoadCommit with all fields. [AppendRaiseAhead] explains Ahead, and [RestoreFloor] gives Floor.
func AppendLoadCommitOf(dst []byte, c *statepb.LoadCommit) []byte {
	return appendProto(dst, kindLoadCommit, c)
}

// AppendLoadAbort appends a LoadAbort.
func AppendLoadAbort(dst []byte, load uint64) []byte {
	return appendProto(dst, kindLoadAbort, &statepb.LoadAbort{Load: load})
}

func appendProto(dst []byte, kind byte, m proto.Message) []byte {
	dst = append(dst, kind)
	out, err := proto.MarshalOptions{}.MarshalAppend(dst, m)
	if err != nil {
		// Only text that is not UTF-8 causes this error. A zero does not decode, so the
		// command is answered with Invalid.
		return append(dst, 0)
	}
	return out
}

// publication is a decoded Publish.
type publication struct {
	store, session, sequence uint64
	attempt                  uint32
	batch                    []byte
}

func decodePublish(c []byte) (p publication, ok bool) {
	if len(c) < publishHeader {
		return p, false
	}
	le := binary.LittleEndian
	p = publication{
		store:    le.Uint64(c[1:]),
		session:  le.Uint64(c[9:]),
		attempt:  le.Uint32(c[17:]),
		sequence: le.Uint64(c[21:]),
		batch:    c[publishHeader:],
	}
	return p, p.session == 0 || p.sequence > 0
}

// Command describes a command for logs, dumps and tests; it decodes no batch.
func Command(c []byte) string {
	if len(c) == 0 {
		return "empty command"
	}
	if d, command := splitDelays(c); len(command) < len(c) {
		return fmt.Sprintf("delays from=%d marks=%d %s", d.From, len(d.Marks), Command(command))
	}
	le := binary.LittleEndian
	switch {
	case c[0] == kindPublish, c[0] == kindPublishControl, c[0] == kindPublishWanted:
		if p, ok := decodePublish(c); ok {
			return fmt.Sprintf("publish store=%d session=%d attempt=%d sequence=%d bytes=%d", p.store, p.session, p.attempt, p.sequence, len(p.batch))
		}
	case c[0] == kindTransact:
		if t, ok := decodeTransact(c); ok {
			return fmt.Sprintf("transact session=%d sequence=%d %v", le.Uint64(c[9:]), le.Uint64(c[21:]), t.Transact)
		}
	case c[0] == kindSettle && len(c) >= settleHeader:
		return fmt.Sprintf("settle durable=%d ranges=%d", le.Uint64(c[1:]), (len(c)-settleHeader)/rangeLen)
	case c[0] == kindTrim && len(c) >= settleHeader:
		return fmt.Sprintf("trim durable=%d ranges=%d", le.Uint64(c[1:]), (len(c)-settleHeader)/rangeLen)
	case c[0] == kindEvictKeys && len(c) == evictKeysLen:
		return fmt.Sprintf("evict keys store=%d keep=%d", le.Uint64(c[1:]), le.Uint64(c[9:]))
	case c[0] == kindRelease && len(c) >= releaseHeader:
		return fmt.Sprintf("release durable=%d counted=%d ranges=%d", le.Uint64(c[1:]), c[9], (len(c)-releaseHeader)/rangeLen)
	case c[0] == kindHold && len(c) >= holdHeader:
		return fmt.Sprintf("hold durable=%d delay=%dns ranges=%d", le.Uint64(c[1:]), le.Uint64(c[9:]), (len(c)-holdHeader)/rangeLen)
	case c[0] == kindWatermark && len(c) == watermarkLen:
		return fmt.Sprintf("watermark durable=%d id=%v", le.Uint64(c[1:]), message.ID(le.Uint64(c[9:])))
	case c[0] == kindIdle && len(c) == idleLen:
		return fmt.Sprintf("idle durable=%d", le.Uint64(c[1:]))
	case c[0] == kindHolder && len(c) == holderLen:
		return fmt.Sprintf("holder durable=%d id=%016x holds=%d", le.Uint64(c[1:]), le.Uint64(c[9:]), c[17])
	case c[0] == kindRankWatermark && len(c) == rankWatermarkLen:
		return fmt.Sprintf("watermark durable=%d id=%v priority=%d", le.Uint64(c[1:]), message.ID(le.Uint64(c[9:])), c[17])
	case c[0] == kindMark && len(c) == markLen:
		return fmt.Sprintf("mark durable=%d id=%v", le.Uint64(c[1:]), message.ID(le.Uint64(c[9:])))
	case c[0] == kindLease && len(c) >= leaseHeader:
		return fmt.Sprintf("lease durable=%d rewinds=%d runs=%d", le.Uint64(c[1:]), le.Uint64(c[9:]), (len(c)-leaseHeader)/leaseRunLen)
	case c[0] == kindForward, c[0] == kindBelated:
		if f, ok := DecodeForward(c); ok {
			return fmt.Sprintf("forward store=%d from=%q after=%v last=%v bytes=%d", f.Store, f.From, f.After, f.Last, len(f.Batch))
		}
	case c[0] == kindCompact:
		if list, ok := decodeCompact(c); ok {
			return fmt.Sprintf("compact batches=%d bytes=%d", len(list), len(c))
		}
	case raisesTo(c) != 0:
		return fmt.Sprintf("raise level=%d", raisesTo(c))
	case c[0] == kindLoadPart && len(c) >= partHeader:
		return fmt.Sprintf("load part load=%016x number=%d section=%v bytes=%d", le.Uint64(c[1:]), le.Uint64(c[9:]), statefile.Section(c[17]), len(c)-partHeader)
	default:
		if m, ok := decodeProto(c); ok {
			return fmt.Sprintf("%s %v", m.ProtoReflect().Descriptor().Name(), m)
		}
	}
	return fmt.Sprintf("command of kind %d, %d bytes", c[0], len(c))
}
