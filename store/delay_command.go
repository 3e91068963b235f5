package store

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// Delays tells the delays of a command from its delivery times. A batch has only delivery times, because its publisher adds
// each delay to the cluster time. But a delay must not follow a clock that is set afterwards.
type Delays struct {
	From  int64  // the rest of a delay is its delivery time less this
	Marks []byte // bit i%8 of byte i/8 says that message i has a delay; the messages of all batches count, in their order
}

// delaysHeader is the length of a Delays without its marks and its command: from i64, and the length of the marks u32.
const delaysHeader = 1 + 8 + 4

// AppendDelays appends the beginning of a Delays, which needs [LevelSteady]. A PublishControl, a PublishWanted, a Transact or a Forward must follow.
// It has its usual effect and result.
func AppendDelays(dst []byte, d Delays) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(append(dst, kindDelays), uint64(d.From))
	return append(le.AppendUint32(dst, uint32(len(d.Marks))), d.Marks...)
}

// splitDelays returns the parts of a Delays. It returns any other command, and a Delays that is cut off, as it is.
func splitDelays(c []byte) (d Delays, command []byte) {
	if len(c) < delaysHeader || c[0] != kindDelays {
		return d, c
	}
	le := binary.LittleEndian
	n, rest := uint64(le.Uint32(c[1+8:])), c[delaysHeader:]
	if n >= uint64(len(rest)) || !slices.Contains([]byte{kindPublishControl, kindPublishWanted, kindTransact, kindForward, kindBelated}, rest[n]) {
		return d, c
	}
	return Delays{From: int64(le.Uint64(c[1:])), Marks: rest[:n]}, rest[n:]
}

// applyDelays applies a Delays.
func (m *Machine) applyDelays(c []byte, index uint64, offset uint32) (Result, error) {
	if m.level < LevelSteady {
		return m.tooLow(&commandKinds[kindDelays]), nil
	}
	d, command := splitDelays(c)
	if d.From <= 0 {
		return invalid("delays are cut off, count from no time, or have no messages"), nil
	}
	m.scratch.delays = d
	r, err := m.apply(command, index, offset+uint32(len(c)-len(command)))
	m.scratch.delays = Delays{}
	return r, err
}

// has reports whether a message of the command has a delay.
func (d *Delays) has(i int) bool { return i/8 < len(d.Marks) && d.Marks[i/8]>>(i%8)&1 != 0 }

// until returns the rest of a delay with this delivery time.
func (d *Delays) until(at int64) int64 { return min(max(at, d.From)-d.From, maxTTL) }

// Waiting says for what some messages of a batch wait. With it, the destination of a link continues their delays.
type Waiting struct {
	marks []byte // the messages that do not wait for a delivery time; nil below LevelSteady
	first int    // the position of a message whose delay runs
	rest  int64  // of that delay; 0 if none runs
}

// WaitingOf describes the messages of some runs of one batch, in their order.
func (m *Machine) WaitingOf(o Outlet, runs []Range) (w Waiting) {
	x := o.d.store.ext
	if m.level < LevelSteady || x == nil {
		return w
	}
	before := 0
	for _, r := range runs {
		end := before + int(r.Last-r.First) + 1
		w.marks = append(w.marks, make([]byte, (end+7)/8-len(w.marks))...)
		outside(&x.timed.set, r, func(free Range) {
			for i := before + int(free.First-r.First); i <= before+int(free.Last-r.First); i++ {
				w.marks[i/8] |= 1 << (i % 8)
			}
		})
		if id, _, ok := x.delayed.set.NextRun(r.First); ok && id <= r.Last && w.rest == 0 {
			at, _ := x.delayed.TimeOf(id)
			w.first, w.rest = before+int(id-r.First), max(1, at-m.now(o.d.store))
		}
		before = end
	}
	return w
}

// Delays returns the delays of a batch that has these messages. The destination delivers a message at once if
// the source would. The result has no marks if no message has a delivery time.
// The head of a batch with delays is never compressed.
func (w Waiting) Delays(batch []byte) Delays {
	if h, err := message.ParseHeader(batch); err != nil || w.marks == nil || h.Flags&message.FlagControl == 0 || h.HeadCompression != message.CompressNone {
		return Delays{}
	}
	b, err := message.OpenBatch(batch)
	if err != nil {
		return Delays{} // the destination refuses it
	}
	for i := w.first; i < b.Count(); i++ {
		if _, at, _ := b.Control(i); at != 0 && w.rest != 0 {
			return Delays{From: max(1, at-w.rest), Marks: w.marks}
		} else if at != 0 {
			return Delays{From: math.MaxInt64, Marks: w.marks}
		}
	}
	return Delays{}
}

// delayAll turns the delivery times of s into delays. time is T of their state. That is below LevelSteady, so s has no delays yet.
func (m *Machine) delayAll(s *storeState, time int64) {
	x := s.ext
	if x == nil {
		return
	}
	type wait struct {
		Range
		at int64
	}
	var list []wait
	for at, ok := x.timed.Next(); ok; at, ok = x.timed.Next() {
		list = append(list, wait{x.timed.Take(at, 1, nil)[0], at})
	}
	slices.SortStableFunc(list, func(a, b wait) int { return cmp.Compare(a.First, b.First) })
	for _, w := range list {
		m.schedule(s, times{delay: min(max(1, w.at-time), maxTTL)}, w.First, w.Last)
	}
	x.timed.set = durable.Set{}
}
