package store

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A limit that discards the oldest messages would choose just those on which subscribers work. The machine does not
// know them. So in a shared durable with spare_held, it leaves the choice to the leader while any message may be held:
// it reports the durable as overfull, and the leader names the excess in a Trim.
//
// A held message thus counts for no limit, and no limit condemns it. With a limit of 2, a worker may hold the
// messages 1 to 3 while 4 and 5 wait. Message 6 then discards 4. A message counts again when its holder gives it back.

// AppendTrim appends a Trim, which discards the messages that [Machine.Excess] has returned.
func AppendTrim(dst []byte, durable uint64, excess []Range) []byte {
	return appendRanges(binary.LittleEndian.AppendUint64(append(dst, kindTrim), durable), excess)
}

func (m *Machine) applyTrim(c []byte) (Result, error) {
	d, _, refused := m.subjectOf(c, len(c) > settleHeader && ranges(c[settleHeader:]).valid())
	if d == nil {
		return refused, nil
	}
	for list := ranges(c[settleHeader:]); len(list) > 0; list = list[rangeLen:] {
		r := list.first()
		r.First = max(r.First, d.reprieve().last+1) // a rewind may have come between
		if r.First > r.Last {
			continue
		}
		m.effort.reach(&d.store.index, d.open(), r, 0) // for the next checkpoint
		if err := m.shedSparing(d, r.First, r.Last, Discarded, 0); err != nil {
			return Result{}, err
		}
	}
	return Result{Durable: d.id}, nil
}

// trims reports whether the limits of d leave out held messages.
func (m *Machine) trims(d *durableState) bool {
	r := d.rules
	return limits(r) && r.SpareHeld && !r.DiscardRefuse && !r.DiscardNewest && m.level >= LevelTrim && d.options.Kind == durable.KindShared
}

// Trims reports whether the leader chooses what the limits of a durable discard.
func (m *Machine) Trims(v Durable) bool { return m.trims(v.d) }

// mayBeHeld reports whether a subscriber may hold a message to which the limits of d apply.
func (d *durableState) mayBeHeld() bool {
	oldest, _, ok := d.open().NextRun(d.reprieve().last + 1)
	return ok && oldest <= d.watermark
}

// beyond returns by how much a volume passes the limits of d.
func (d *durableState) beyond(v volume) (over volume) {
	if limit := d.rules.MessageLimit; limit > 0 && v.messages > limit {
		over.messages = v.messages - limit
	}
	if limit := d.rules.ByteLimit; limit > 0 && v.bytes > limit {
		over.bytes = v.bytes - limit
	}
	return over
}

// Overfull reports whether a durable may have an excess, because it passes its limits together with the held messages.
func (m *Machine) Overfull(v Durable) bool {
	return m.trims(v.d) && !v.d.weighing() && v.d.beyond(v.d.charged()) != volume{}
}

// WithOverfull returns the durables that are overfull.
func (m *Machine) WithOverfull() (ids []uint64) {
	for _, d := range m.durables {
		if m.Overfull(Durable{d}) {
			ids = append(ids, d.id)
		}
	}
	return ids
}

// TrimPiece is how many messages may wait for their Trim before the leader stops asking for more.
const TrimPiece = 1 << 14

// Excess returns the messages that an overfull durable must discard, so that the others fit its limits. The spared
// messages neither count nor leave. Their ranges ascend, and do not overlap. Of a large excess, it returns the first piece.
func (m *Machine) Excess(v Durable, spared []Range) []Range {
	d := v.d
	if m.suspended || d.store.sealed != 0 {
		return nil
	}
	from, waiting := d.reprieve().last+1, d.charged()
	for _, r := range spared {
		if r.Last >= from {
			d.open().Runs(max(r.First, from), r.Last, func(first message.ID, n uint64) bool {
				waiting.messages -= n
				if d.rules.ByteLimit > 0 {
					waiting.bytes -= d.weigh(first, n)
				}
				return true
			})
		}
	}
	over, e := d.beyond(waiting), m.piece()
	late, weight := d.belatedExcess(spared, over, d.open().Len(), &e)
	if len(late) == 0 {
		e = m.piece() // a search in vain must not prevent all progress
	}
	oldest, _ := d.oldestIn(Range{from, d.store.last()}, inOrder(spared, late), over.minus(weight), &e)
	return inOrder(oldest, late)
}

// oldestIn returns the oldest open messages of r that are not spared, until they outweigh over or e ends. It also returns their volume.
func (d *durableState) oldestIn(r Range, spared []Range, over volume, e *effort) (found []Range, weight volume) {
	passed, _ := slices.BinarySearchFunc(spared, r.First, func(s Range, id message.ID) int { return cmp.Compare(s.Last, id) })
	spared = spared[passed:]
	for from := r.First; over != (volume{}) && e.left(); {
		first, n, ok := d.open().NextRun(from)
		if !ok || first > r.Last {
			break
		}
		if len(spared) > 0 && spared[0].First <= first {
			from, spared = max(first, spared[0].Last+1), spared[1:]
			continue
		}
		if len(spared) > 0 {
			n = min(n, uint64(spared[0].First-first))
		}
		b, ok := d.store.index.get(first)
		if !ok {
			break // drop reports such damage
		}
		each := d.weightOf(b)
		n = min(n, uint64(b.last()-first)+1, max(over.messages, share(over.bytes, max(1, each))))
		over = over.minus(volume{n, n * each})
		weight = weight.plus(volume{n, n * each})
		from = first + message.ID(n)
		e.visit(&d.store.index, Range{first, from - 1}, searchWork)
		if last := len(found) - 1; last >= 0 && found[last].Last+1 == first {
			found[last].Last = from - 1
		} else {
			found = append(found, Range{first, from - 1})
		}
	}
	return found, weight
}

// inOrder adds ranges to an ascending list. None of them overlap.
func inOrder(list, more []Range) []Range {
	if len(more) == 0 {
		return list
	}
	list = slices.Concat(list, more)
	slices.SortFunc(list, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	return list
}
