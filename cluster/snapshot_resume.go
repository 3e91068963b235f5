package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A snapshot may be cut off: the connection breaks, the leader changes, or the leader ends
// it because the log has outrun it. Most of a snapshot is entries. All entries in a snapshot
// are committed, so the next snapshot has the same bytes under the same index, whoever
// leads. So the receiver keeps the entries that it has, and the next snapshot resumes:
//
//  1. The receiver offers them: ranges of indexes, and the checksums of some entries.
//  2. The sender compares the last of these checksums that it can with its own entry. If two
//     logs have the same entry at an index, they have the same entries before it. So the
//     sender answers which of the entries up to that one its snapshot needs.
//  3. The receiver removes all other entries and all pages. Then it gets all pages, and the
//     entries that it lacks.
//
// So an installed snapshot always has the pages and entries of one moment of one leader.

// Resumer is a Receiver that another snapshot can resume.
type Resumer interface {
	Receiver
	// Resume makes this the receiver of another snapshot. It removes all pages, and the
	// entries in drop. After an error, the receiver can only be aborted.
	Resume(meta *pb.SnapshotMetadata, drop []Range) error
}

// Offering is what the body of a snapshot implements on the receiver's side, if both servers
// know how to resume.
type Offering interface {
	// Offer sends what the receiver has of earlier snapshots. It is called at most once,
	// and before the body is read. Without it, the sender gets an empty offer.
	Offer(held []byte) error
}

// Offered is what the writer of a snapshot implements on the sender's side, if both servers
// know how to resume.
type Offered interface {
	// Offered waits for the receiver's offer, and returns it.
	Offered() ([]byte, error)
}

// MaxOffer bounds an offer, in bytes.
const MaxOffer = 4 + maxHeld*rangeSize + maxWitnesses*witnessSize

const (
	// maxHeld bounds the ranges that a receiver remembers, and that a sender accepts. The
	// sender sends entries behind them again.
	maxHeld = 1 << 14
	// maxWitnesses bounds the checksums in an offer. They are spread evenly over the
	// entries, so less than 1 % of the entries lie behind the last one.
	maxWitnesses = 256

	rangeSize   = 16 // first index (8), the one behind the last (8)
	witnessSize = 12 // index (8), checksum (4)
)

// witness is an entry that proves that two logs are the same up to there.
type witness struct {
	index uint64
	sum   uint32
}

// heldEntries are the entries that a receiver has.
type heldEntries struct {
	ranges    []Range // ascending, with gaps in between
	last      uint64  // the highest index that was received, 0 for none
	witnesses []witness
	count     int // of entries since the last witness
	every     int // how many entries there are for each witness, 0 for one
}

// add records an entry. Entries come in ascending order.
func (h *heldEntries) add(index uint64, data []byte) {
	h.last = index
	if n := len(h.ranges); n > 0 && h.ranges[n-1].Hi == index || n < maxHeld {
		h.ranges = extend(h.ranges, index)
	}
	if h.count++; h.count < h.every {
		return
	}
	h.count = 0
	h.witnesses = append(h.witnesses, witness{index, carriedSum(data)})
	if len(h.witnesses) == maxWitnesses {
		for i := range maxWitnesses / 2 {
			h.witnesses[i] = h.witnesses[2*i+1]
		}
		h.witnesses = h.witnesses[:maxWitnesses/2]
		h.every = 2 * max(1, h.every)
	}
}

// carriedSum returns the checksum that the data of an entry carries.
func carriedSum(data []byte) uint32 {
	if len(data) < entrySumSize {
		return 0
	}
	return binary.LittleEndian.Uint32(data)
}

// keep forgets all entries but those in kept, which must be among them. It returns the
// ranges of the others, which the receiver must remove.
func (h *heldEntries) keep(kept []Range) (drop []Range, err error) {
	if more := without(kept, h.ranges); len(more) > 0 {
		return nil, fmt.Errorf("%w: the sender counts on entries %v, which were not received", errSnapshot, more[0])
	}
	drop = without(h.ranges, kept)
	if n := len(h.ranges); n > 0 && h.ranges[n-1].Hi <= h.last {
		drop = append(drop, Range{h.ranges[n-1].Hi, h.last + 1}) // received, and not remembered
	}
	h.ranges, h.last = kept, 0
	if n := len(kept); n > 0 {
		h.last = kept[n-1].Hi - 1
	}
	h.witnesses = slices.DeleteFunc(h.witnesses, func(w witness) bool { return !within(kept, w.index) })
	return drop, nil
}

// within reports whether an index is in one of some ascending ranges.
func within(ranges []Range, index uint64) bool {
	_, found := slices.BinarySearchFunc(ranges, index, func(r Range, index uint64) int {
		switch {
		case r.Hi <= index:
			return -1
		case r.Lo > index:
			return 1
		}
		return 0
	})
	return found
}

// common returns the entries that are in both of two lists of ascending ranges, and below a
// limit.
func common(a, b []Range, limit uint64) (both []Range) {
	for len(a) > 0 && len(b) > 0 {
		if r := (Range{max(a[0].Lo, b[0].Lo), min(a[0].Hi, b[0].Hi, limit)}); r.Lo < r.Hi {
			both = append(both, r)
		}
		if a[0].Hi < b[0].Hi {
			a = a[1:]
		} else {
			b = b[1:]
		}
	}
	return both
}

// without returns the ranges of a list without those of another one. Both are ascending.
func without(all, some []Range) (rest []Range) {
	for _, r := range all {
		for len(some) > 0 && some[0].Hi <= r.Lo {
			some = some[1:]
		}
		for _, s := range some {
			if s.Lo >= r.Hi {
				break
			}
			if r.Lo < s.Lo {
				rest = append(rest, Range{r.Lo, s.Lo})
			}
			r.Lo = s.Hi
		}
		if r.Lo < r.Hi {
			rest = append(rest, r)
		}
	}
	return rest
}

// needed returns which of the offered entries a snapshot with the entries in live needs. The
// receiver may keep these. All others that it needs lie behind them, so a receiver always
// gets entries in ascending order.
func (h *heldEntries) needed(c Capture, live []Range) (kept []Range, err error) {
	limit, err := h.proven(c, live)
	if err != nil || limit == 0 {
		return nil, err
	}
	if lacks := without(live, h.ranges); len(lacks) > 0 {
		limit = min(limit, lacks[0].Lo)
	}
	kept = common(h.ranges, live, limit)
	return kept[:min(len(kept), maxHeld)], nil
}

// proven returns the index below which the offered entries are certainly those of the
// capture.
func (h *heldEntries) proven(c Capture, live []Range) (below uint64, err error) {
	for _, w := range slices.Backward(h.witnesses) {
		if w.index > c.Applied() || !within(live, w.index) {
			continue
		}
		err := c.Entries([]Range{{w.index, w.index + 1}}, func(_ uint64, data []byte) error {
			if carriedSum(data) == w.sum {
				below = w.index + 1
			}
			return nil
		})
		return below, err
	}
	return 0, nil
}

func (h *heldEntries) encode() []byte {
	b := binary.LittleEndian.AppendUint32(nil, uint32(len(h.ranges)))
	b = appendRanges(b, h.ranges)
	for _, w := range h.witnesses {
		b = binary.LittleEndian.AppendUint64(b, w.index)
		b = binary.LittleEndian.AppendUint32(b, w.sum)
	}
	return b
}

// parseHeld reads an offer. An empty one has no entries.
func parseHeld(b []byte) (*heldEntries, error) {
	h := &heldEntries{}
	if len(b) == 0 {
		return h, nil
	}
	if len(b) < 4 {
		return nil, fmt.Errorf("%w: an offer of %d bytes", errSnapshot, len(b))
	}
	n, b := binary.LittleEndian.Uint32(b), b[4:]
	if n > maxHeld || len(b) < int(n)*rangeSize || (len(b)-int(n)*rangeSize)%witnessSize != 0 || len(b) > MaxOffer {
		return nil, fmt.Errorf("%w: an offer of %d ranges in %d bytes", errSnapshot, n, len(b))
	}
	var err error
	if h.ranges, err = parseRanges(b[:n*rangeSize]); err != nil {
		return nil, err
	}
	for b = b[n*rangeSize:]; len(b) > 0; b = b[witnessSize:] {
		h.witnesses = append(h.witnesses, witness{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint32(b[8:])})
	}
	return h, nil
}

func appendRanges(b []byte, ranges []Range) []byte {
	for _, r := range ranges {
		b = binary.LittleEndian.AppendUint64(b, r.Lo)
		b = binary.LittleEndian.AppendUint64(b, r.Hi)
	}
	return b
}

// parseRanges reads ascending ranges. The length of b is a multiple of rangeSize.
func parseRanges(b []byte) (ranges []Range, err error) {
	for behind := uint64(0); len(b) > 0; b = b[rangeSize:] {
		r := Range{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
		if r.Lo < behind || r.Hi <= r.Lo {
			return nil, fmt.Errorf("%w: range %v behind %d", errSnapshot, r, behind)
		}
		behind = r.Hi
		ranges = append(ranges, r)
	}
	return ranges, nil
}
