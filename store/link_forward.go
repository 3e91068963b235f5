package store

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// MaxInlets is how many sources a store remembers. Beyond that, it forgets the one that has been silent longest.
// So their page fits into a block of a saved state.
const MaxInlets = 2048

// Forward is a command that stores a batch which a link has brought. It does so only if After is the last
// position that the store has of that source. So nothing is stored twice, and a batch that is lost or
// refused stops those behind it. Without a batch, it changes nothing, and its result has [Result.Positions].
// If such a question has an origin that the store does not know, a zero position ends them.
//
// If the store knows all messages by their origin, only the position moves. If it knows only some, the
// result is [SequenceReused], and the sender must cut the batch.
type Forward struct {
	Store       uint64
	From        string // the name of the source
	After, Last Position
	Origin      Origin
	Batch       []byte

	Belated bool     // the messages are recovered ones; needs [LevelBelated]
	Trail   []string // of such messages: the stores from their first one to the source; nil if that is not known
	Resent  bool     // they had crossed before. Limits then discard for them, as for the messages around them
}

// AppendForward appends a Forward, which needs [LevelLinks]. The batch ends the command, so the caller may append it later.
func AppendForward(dst []byte, f Forward) []byte {
	kind := byte(kindForward)
	if f.Belated {
		kind = kindBelated
	}
	dst = putText(binary.LittleEndian.AppendUint64(append(dst, kind), f.Store), f.From)
	// A branch has ten bytes, and seldom changes.
	dst = putInts(dst, f.Last.Branch, uint64(f.Last.ID), f.After.Branch^f.Last.Branch, uint64(f.After.ID))
	dst = f.Origin.appendTo(dst)
	if f.Belated {
		var resent uint64
		if f.Resent {
			resent = 1
		}
		dst = putInts(dst, resent, uint64(len(f.Trail)))
		for _, name := range f.Trail {
			dst = putText(dst, name)
		}
	}
	return append(dst, f.Batch...)
}

// DecodeForward decodes a Forward. Its batch shares the bytes of the command, and is not checked.
func DecodeForward(c []byte) (f Forward, ok bool) {
	if len(c) < 1+8 || c[0] != kindForward && c[0] != kindBelated {
		return f, false
	}
	d := decoder{b: c[1+8:]}
	f = Forward{Store: binary.LittleEndian.Uint64(c[1:]), From: d.text(), Last: Position{d.uint64(), message.ID(d.uint64())}}
	f.After = Position{d.uint64() ^ f.Last.Branch, message.ID(d.uint64())}
	f.Origin.decode(&d)
	f.Belated = c[0] == kindBelated
	if f.Belated {
		f.Resent = d.int(1) == 1
		for n := d.uint64(); n > 0 && !d.failed; n-- {
			f.Trail = append(f.Trail, d.text())
		}
	}
	f.Batch = d.b
	return f, !d.failed && message.ValidName(f.From) == nil
}

// Positions returns the answer to a Forward without a batch.
func (r Result) Positions() (list Positions) {
	for d := (decoder{b: []byte(r.positions)}); len(d.b) > 0; {
		list = append(list, Position{d.uint64(), message.ID(d.uint64())})
	}
	return list
}

// forward applies a Forward.
func (m *Machine) forward(c []byte, index uint64, offset uint32) Result {
	if kind := &commandKinds[c[0]]; m.level < kind.level {
		return m.tooLow(kind)
	}
	f, ok := DecodeForward(c)
	if !ok {
		return invalid("forward is cut off or names no source")
	}
	s := m.store(f.Store)
	if s == nil {
		return noStore(f.Store)
	}
	have := s.extensions().inlets.of(f.From)
	someMap := slices.IndexFunc(s.sharing, func(d *durableState) bool { return d.options.Kind == durable.KindMap })
	switch at := have.index(f.Last.Branch); {
	case m.suspended: // a load may follow, so the positions mean nothing yet
		return isSuspended("no link delivers")
	case someMap >= 0: // a client has created it just before the link, or a load has brought it
		const text = "store %q has the map %q, and a link does not forward deletions of keys; delete the map"
		return Result{Code: KindMismatch, Detail: fmt.Sprintf(text, s.spec.name, s.sharing[someMap].name)}
	case len(f.Batch) == 0:
		var list []byte
		for _, p := range have {
			list = putInts(list, p.Branch, uint64(p.ID))
		}
		if _, all := s.extensions().knows(f.Origin.via(f.From)); f.Origin.Series != 0 && !all {
			list = putInts(list, 0, 0)
		}
		return Result{positions: string(list)}
	case f.After != have.Last():
		return Result{Code: Stale, Detail: fmt.Sprintf("the last message that store %q has of store %q is %v, not %v", s.spec.name, f.From, have.Last(), f.After)}
	case f.Last.Branch == 0 || at >= 0 && f.Last.ID <= have[at].ID:
		return invalid(fmt.Sprintf("a forward from %v to %v does not advance", f.After, f.Last))
	}
	r := m.arrive(s, f, index, offset+uint32(len(c)-len(f.Batch)))
	if r.Code == OK {
		s.ext.inlets.advance(f.From, f.Last, m.time)
	}
	return r
}

// arrive stores the batch of a Forward, unless s knows its messages. offset is that of the batch.
func (m *Machine) arrive(s *storeState, f Forward, index uint64, offset uint32) Result {
	origin := f.Origin.via(f.From)
	b, err := message.OpenBatch(f.Batch)
	switch some, all := s.extensions().knows(origin); {
	case err != nil:
		return Result{Code: Corrupt, Detail: err.Error()}
	case origin.Series != 0 && origin.count() != uint64(b.Count()):
		return invalid(fmt.Sprintf("a forward has %d messages and %d origins", b.Count(), origin.count()))
	case m.access.of(s.id) != nil: // accept refuses it
	case all:
		return Result{Duplicate: true}
	case some:
		return Result{Code: SequenceReused, Detail: fmt.Sprintf("store %q has the first messages of the batch", s.spec.name)}
	}
	how := posting{control: true, via: f.From, origin: origin, belated: f.Belated, trail: f.Trail, resent: f.Resent}
	r := m.accept(s, f.Batch, index, offset, how).result
	if r.Code != OK {
		return r
	}
	switch m.timed(s); {
	case m.level < LevelRecover:
	case vague(origin.Series):
		s.ext.noteNumbers(origin)
		return r
	case origin.Series != 0 && len(s.history.forks) > 0:
		s.ext.resumed.add(origin, s.epoch, s.ext.arrivals.last(origin.Series))
	}
	s.ext.arrivals.add(origin)
	return r
}

// inlets has the positions of the links that lead to a store. They are independent of the definition: the
// source may adopt a revision later than the destination, or skip it.
type inlets struct {
	singlePage
	list []inlet // ascending by source
}

type inlet struct {
	from      string
	used      int64 // T of the last batch
	positions Positions
}

func (x *inlets) find(from string) (int, bool) {
	return slices.BinarySearchFunc(x.list, from, func(in inlet, from string) int { return cmp.Compare(in.from, from) })
}

func (x *inlets) of(from string) Positions {
	if at, ok := x.find(from); ok {
		return x.list[at].positions
	}
	return nil
}

// advance records the last message of a source.
func (x *inlets) advance(from string, to Position, now int64) {
	x.touch()
	at, ok := x.find(from)
	if !ok {
		if len(x.list) == MaxInlets {
			at, _ = x.find(slices.MinFunc(x.list, func(a, b inlet) int { return cmp.Compare(a.used, b.used) }).from)
			x.list = slices.Delete(x.list, at, at+1)
			at, _ = x.find(from)
		}
		x.list = slices.Insert(x.list, at, inlet{from: from})
	}
	in := &x.list[at]
	in.used, in.positions = now, in.positions.With(to)
}

// AppendPage implements [extension].
func (x *inlets) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	dst = putInts(dst, uint64(len(x.list)))
	for _, in := range x.list {
		dst = putInts(putText(dst, in.from), uint64(in.used), uint64(len(in.positions)))
		for _, p := range in.positions {
			dst = putInts(dst, p.Branch, uint64(p.ID))
		}
	}
	return dst, x.has(page)
}

// LoadPage implements [extension].
func (x *inlets) LoadPage(page uint64, value []byte) error {
	if err := x.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	for i := range d.int(MaxInlets) {
		in := inlet{from: d.text(), used: d.time()}
		for range d.int(maxBranches) {
			in.positions = append(in.positions, Position{d.uint64(), message.ID(d.uint64())})
		}
		if d.failed || i > 0 && x.list[i-1].from >= in.from {
			return errDecode
		}
		x.list = append(x.list, in)
	}
	return d.end()
}

// AppendMessages appends a batch that has only the messages of the runs. entry is the data of the batch's log
// entry. A whole batch is copied as it is, and not checked.
func (f *Found) AppendMessages(dst, entry []byte) ([]byte, error) {
	data, err := f.in(entry)
	switch {
	case err != nil:
		return dst, err
	case len(f.Runs) == 1 && f.Runs[0] == Range{f.First, f.Last()}:
		return append(dst, data...), nil
	}
	return message.AppendSelection(dst, data, f.positions())
}
