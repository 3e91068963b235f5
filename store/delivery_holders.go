package store

import (
	"encoding/binary"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// The subscribers of a shared durable are its holders. The leader lists one before it delivers to it.
// So the next leader knows for whom to keep the messages that may have been delivered. Saved states
// have the holders, too, because clients continue when their store moves.

const (
	// MaxHolders is how many holders a durable lists.
	MaxHolders = 1 << 17

	holderLen = 1 + 8 + 8 + 1
	markLen   = 1 + 8 + 8
)

// holders has the holders of a durable.
type holders struct {
	singlePage
	ids []uint64 // ascending
}

// AppendPage implements [extension].
func (h *holders) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return putInts(putInts(dst, uint64(len(h.ids))), h.ids...), h.has(page)
}

// LoadPage implements [extension].
func (h *holders) LoadPage(page uint64, value []byte) error {
	if err := h.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	for range d.int(MaxHolders) {
		id := d.uint64()
		if n := len(h.ids); n > 0 && h.ids[n-1] >= id {
			return errDecode
		}
		h.ids = append(h.ids, id)
	}
	return d.end()
}

// AppendHolder appends a Holder, which needs [LevelHolders]: a subscriber may hold messages of a durable
// from now on, or holds none any more.
func AppendHolder(dst []byte, durable, holder uint64, holds bool) []byte {
	le := binary.LittleEndian
	return append(le.AppendUint64(le.AppendUint64(append(dst, kindHolder), durable), holder), byte(flags(holds)))
}

// applyHolder applies a Holder.
func (m *Machine) applyHolder(c []byte) Result {
	d, holder, refused := m.subjectOf(c, len(c) == holderLen && c[holderLen-1] <= 1)
	if d == nil {
		return refused
	}
	h := &d.extend().holders
	switch at, listed := slices.BinarySearch(h.ids, holder); {
	case listed == (c[holderLen-1] == 1):
	case listed && len(h.ids) == 1:
		h.ids = nil
		h.drop()
	case listed:
		h.touch()
		h.ids = slices.Delete(h.ids, at, at+1)
	case len(h.ids) == MaxHolders:
		return Result{Code: Conflict, Durable: d.id, Detail: "the durable has too many holders"}
	default:
		h.touch()
		h.ids = slices.Insert(h.ids, at, holder)
	}
	return Result{Durable: d.id}
}

// AppendMark appends a Mark, which needs [LevelHolders]: the pending messages up to id may have been
// delivered once more, and no delivery has failed by that.
func AppendMark(dst []byte, durable uint64, id message.ID) []byte {
	le := binary.LittleEndian
	return le.AppendUint64(le.AppendUint64(append(dst, kindMark), durable), uint64(id))
}

// applyMark applies a Mark.
func (m *Machine) applyMark(c []byte) Result {
	d, id, refused := m.subjectOf(c, len(c) == markLen)
	if d == nil {
		return refused
	}
	if at := min(message.ID(id), d.watermark, d.store.last()); d.pending.Len() > 0 && at >= d.pending.Floor() {
		d.addMark(at)
	}
	return Result{Durable: d.id}
}

// subjectOf returns the durable and the number that a Holder, a Mark, a Lease or the Watermark of a rank names, or else why it is refused.
func (m *Machine) subjectOf(c []byte, whole bool) (*durableState, uint64, Result) {
	switch kind := &commandKinds[c[0]]; {
	case m.level < kind.level:
		return nil, 0, m.tooLow(kind)
	case !whole:
		return nil, 0, invalid(kind.what + " is cut off or too long")
	}
	id := binary.LittleEndian.Uint64(c[1:])
	if d := m.byID[id]; d != nil {
		return d, binary.LittleEndian.Uint64(c[9:]), Result{}
	}
	return nil, 0, noDurable(id)
}

// Holders returns the holders of the durable, ascending. They are valid until the next Apply, and are
// not to be changed.
func (v Durable) Holders() []uint64 { return v.d.extensions().holders.ids }

// Delivered returns the highest id that a leader may have delivered.
func (v Durable) Delivered() message.ID { return min(v.d.watermark, v.d.store.last()) }

// WithHolders returns the durables that have holders.
func (m *Machine) WithHolders() (ids []uint64) {
	for _, d := range m.durables {
		if len(Durable{d}.Holders()) > 0 {
			ids = append(ids, d.id)
		}
	}
	return ids
}
