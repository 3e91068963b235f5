package store

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A message is unwanted if no durable, no link and no retention of its store takes it. The store gives it an id, drops it,
// and counts it. A publisher or the definition of the store can demand that the store refuses the whole command instead.
//
// The store never refuses the messages of a link: the refusal would stop all later messages of the pair. It neither
// refuses nor counts recovered messages, because these go only to the durables that have lost them. Nor does it refuse
// a publisher that has connected while the store was noconfirm: that one would lose the wanted messages of the batch in silence.

// AppendPublishWantedHeader appends a PublishWanted without its batch, which needs [LevelUnwanted]. It acts as a
// PublishControl does, but its result is [Unwanted] if the store would drop a message of the batch.
func AppendPublishWantedHeader(dst []byte, store, session uint64, attempt uint32, sequence uint64) []byte {
	return appendSequenced(dst, kindPublishWanted, store, session, attempt, sequence)
}

// publishWanted applies a PublishWanted.
func (m *Machine) publishWanted(c []byte, index uint64, offset uint32) Result {
	if m.level < LevelUnwanted {
		return m.tooLow(&commandKinds[kindPublishWanted])
	}
	return m.publish(c, index, offset, posting{control: true, mustBeWanted: true})
}

// leftOver describes the unwanted messages of one batch.
type leftOver struct {
	count uint64
	first int // position in the batch
}

// leftOver finds the messages of a batch that no durable in scratch.hits wants. No other durable gets the batch.
func (m *Machine) leftOver(first message.ID, count int) leftOver {
	x := &m.scratch
	switch {
	case len(x.hits) == 0:
		return leftOver{count: uint64(count)}
	case x.hits[0].scratch.count == count:
		return leftOver{}
	}
	x.wanted = append(x.wanted[:0], make([]uint64, count/64+1)...)
	for _, id := range x.replaced {
		x.wanted[(id-first)/64] |= 1 << ((id - first) % 64)
	}
	for _, d := range x.hits {
		for _, w := range d.scratch.words {
			x.wanted[w.number] |= w.bits
		}
	}
	left := leftOver{count: uint64(count)}
	for i, word := range slices.Backward(x.wanted) {
		if left.count -= uint64(bits.OnesCount64(word)); ^word != 0 {
			left.first = i*64 + bits.TrailingZeros64(^word)
		}
	}
	return left
}

// Marks has a bit for each message of a command. It is a string so that results can be compared.
type Marks string

// Has reports whether the message at a position is marked.
func (x Marks) Has(i int) bool { return i/8 < len(x) && x[i/8]&(1<<(i%8)) != 0 }

// appendMarks marks those of n messages for which marked is true. The first of them has the position from.
func appendMarks(x []byte, from, n int, marked func(int) bool) []byte {
	for i := range n {
		if at := from + i; marked(i) {
			x = append(x, make([]byte, max(0, at/8+1-len(x)))...)
			x[at/8] |= 1 << (at % 8)
		}
	}
	return x
}

// leftMarks returns the unwanted ones of the n messages whose matches are in scratch.
func (m *Machine) leftMarks(n int) Marks {
	x := &m.scratch
	if x.left.count == 0 {
		return ""
	}
	marks := make([]byte, 0, n/8+1)
	return Marks(appendMarks(marks, 0, n, func(i int) bool { return x.left.count == uint64(n) || x.wanted[i/64]&(1<<(i%64)) == 0 }))
}

// WouldDrop returns the messages of a batch that a store does not want now. It changes no state.
func (m *Machine) WouldDrop(store uint64, batch []byte) Marks {
	b, err := message.OpenBatch(batch)
	s := m.store(store)
	if err != nil || s == nil {
		return ""
	}
	defer m.forgetMatches()
	m.wants(s, b, s.last()+1, posting{})
	return m.leftMarks(b.Count())
}

// refuseUnwanted returns why s refuses the batch whose matches are in scratch, or a result that is OK. A refusal clears scratch.
func (m *Machine) refuseUnwanted(s *storeState, b message.Batch, how *posting) Result {
	left := m.scratch.left
	if left.count == 0 || m.level < LevelUnwanted || how.via != "" || !how.mustBeWanted && (how.unheard || !m.rules.refusing[s.id]) {
		return Result{}
	}
	m.forgetMatches()
	which := "the message"
	if b.Count() > 1 {
		which = fmt.Sprintf("%d of the %d messages of a batch, first message %d", left.count, b.Count(), left.first+1)
	}
	if subject, ok := b.Field(left.first, message.SubjectField).AsString(); ok {
		which += fmt.Sprintf(" with the subject %.256q", subject)
	}
	return Result{Code: Unwanted, Detail: fmt.Sprintf("no durable of store %q wants %s; nothing was stored", s.spec.name, which)}
}

// countUnwanted counts messages that s has dropped. via is the store from which a link has brought them, or "".
func (m *Machine) countUnwanted(s *storeState, via string, n uint64) {
	if m.level >= LevelUnwanted {
		m.timed(s)
		s.ext.unwanted.touch()
		s.ext.unwanted.add(via, n)
	} else {
		if s.unwanted == nil {
			s.unwanted = new(unwantedCounts)
		}
		s.unwanted.add(via, n)
	}
	if m.counting { // tallyPublished has noted the change
		if s.tally.Unwanted += n; via != "" {
			s.tally.UnwantedFromLinks += n
		}
	}
}

// unwantedCounts accounts for the ids that have no message: it counts the messages that a store has dropped, and tells losses from puts.
type unwantedCounts struct {
	singlePage
	all     uint64
	sources []unwantedSource // ascending by name; at most MaxInlets

	putsFrom message.ID // see keys_independent_ids.go; it ends the page, unless it is 0
}

// unwantedSource counts those that a link has brought from one store.
type unwantedSource struct {
	from  string
	count uint64
}

func (x *unwantedCounts) find(from string) (int, bool) {
	return slices.BinarySearchFunc(x.sources, from, func(s unwantedSource, from string) int { return cmp.Compare(s.from, from) })
}

func (x *unwantedCounts) add(from string, n uint64) {
	if x.all += n; from == "" {
		return
	}
	at, ok := x.find(from)
	if !ok {
		if len(x.sources) == MaxInlets { // a definition has fewer sources, so most of these are gone
			at, _ = x.find(slices.MinFunc(x.sources, func(a, b unwantedSource) int { return cmp.Compare(a.count, b.count) }).from)
			x.sources = slices.Delete(x.sources, at, at+1)
			at, _ = x.find(from)
		}
		x.sources = slices.Insert(x.sources, at, unwantedSource{from: from})
	}
	x.sources[at].count += n
}

// AppendPage implements [extension].
func (x *unwantedCounts) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	dst = putInts(dst, x.all, uint64(len(x.sources)))
	for _, s := range x.sources {
		dst = putInts(putText(dst, s.from), s.count)
	}
	if x.putsFrom != 0 {
		dst = putInts(dst, uint64(x.putsFrom))
	}
	return dst, x.has(page)
}

// LoadPage implements [extension].
func (x *unwantedCounts) LoadPage(page uint64, value []byte) error {
	if err := x.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	x.all = d.uint64()
	for i := range d.int(MaxInlets) {
		s := unwantedSource{d.text(), d.uint64()}
		if d.failed || i > 0 && x.sources[i-1].from >= s.from {
			return errDecode
		}
		x.sources = append(x.sources, s)
	}
	if len(d.b) > 0 {
		if x.putsFrom = message.ID(d.uint64()); x.putsFrom == 0 {
			return errDecode
		}
	}
	return d.end()
}

// Unwanted returns how many messages a store has dropped, because nothing wanted them. If from is not empty, it counts
// only those that a link has brought from that store.
//
// Below [LevelUnwanted], the counts are not a part of the state. They begin at 0 when the replica starts, and when the level rises.
func (m *Machine) Unwanted(v Store, from string) uint64 {
	x := &v.s.extensions().unwanted
	if m.level < LevelUnwanted {
		x = cmp.Or(v.s.unwanted, x)
	}
	if from == "" {
		return x.all
	}
	if at, ok := x.find(from); ok {
		return x.sources[at].count
	}
	return 0
}
