package store

import (
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A store may assign an id again after a load. So a link names a message by its id and its branch. A branch
// is a part of the store's history without a load or a new epoch. A saved state ends the last branch,
// and the next batch begins another one. Its name never repeats, even if one file is loaded twice.

// maxBranches is how many branches of a source each end of a link remembers.
const maxBranches = 64

// Position names a message in all histories of its store.
type Position struct {
	Branch uint64
	ID     message.ID
}

// Positions has the last message that a destination has got from each branch of a source. The branch that it has
// heard of last is at the end.
type Positions []Position

func (p Positions) index(branch uint64) int {
	for i, at := range slices.Backward(p) {
		if at.Branch == branch {
			return i
		}
	}
	return -1
}

// Last returns the position of the last message, which is zero if there is none.
func (p Positions) Last() Position {
	if len(p) == 0 {
		return Position{}
	}
	return p[len(p)-1]
}

// With returns the positions after another message. It reuses the memory of p.
func (p Positions) With(next Position) Positions {
	if at := p.index(next.Branch); at >= 0 {
		p = slices.Delete(p, at, at+1)
	} else if len(p) == maxBranches {
		p = slices.Delete(p, 0, 1)
	}
	return append(p, next)
}

// A source that returns from an older copy of its disk assigns ids again within its open branch. The destination takes
// no id of a branch twice. So the sender begins a detour: a branch that only the destination records, and whose name
// follows from the false position. The detour ends when the ids have passed that position.

// detour returns the name of the branch that replaces a false position.
func (p Position) detour() uint64 { return max(1, xxhash.Sum64(putInts(nil, p.Branch, uint64(p.ID)))) }

// End returns the position of a branch. If the branch has detours, End returns the position of the last one.
// It returns zero for an unknown branch.
func (p Positions) End(branch uint64) (end Position) {
	for at := p.index(branch); at >= 0; at = p.index(end.detour()) {
		end = p[at]
	}
	return end
}

// Name returns the position under which a destination with these positions takes a message.
func (p Positions) Name(next Position) Position {
	for at := p.index(next.Branch); at >= 0 && p[at].ID >= next.ID; at = p.index(next.Branch) {
		next.Branch = p[at].detour()
	}
	return next
}

// Detour returns the positions with a detour that replaces a false one, and begins after an id. The last position stays.
func (p Positions) Detour(wrong Position, after message.ID) Positions {
	return append(Positions{{wrong.detour(), after}}, p...)
}

// branches has the branches of a store with outlets.
type branches struct {
	singlePage
	list []branch // the oldest first; it also stands for those that are forgotten
	open uint32   // 1 + the epoch in which the last branch continues; 0 if it has ended
}

type branch struct {
	name  uint64     // never 0
	after message.ID // the last id of the store before the branch
}

// AppendPage implements [extension].
func (x *branches) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return x.appendTo(dst, x.open), x.has(page)
}

func (x *branches) appendTo(dst []byte, open uint32) []byte {
	dst = putInts(dst, uint64(open), uint64(len(x.list)))
	for _, b := range x.list {
		dst = putInts(dst, b.name, uint64(b.after))
	}
	return dst
}

// LoadPage implements [extension].
func (x *branches) LoadPage(page uint64, value []byte) error {
	if err := x.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	x.open = uint32(d.int(1 + math.MaxUint16))
	for range d.int(maxBranches) {
		x.list = append(x.list, branch{d.uint64(), message.ID(d.uint64())})
	}
	d.failed = d.failed || len(x.list) == 0
	return d.end()
}

// of returns the name of a message's branch.
func (x *branches) of(id message.ID) (name uint64) {
	for _, b := range slices.Backward(x.list) {
		if name = b.name; b.after < id {
			break
		}
	}
	return name
}

// grow gives s a branch for a batch that it is about to store. The name of a new branch follows from
// everything that tells two loads of one file apart, above all from the leader's clock.
func (m *Machine) grow(s *storeState, first message.Batch) {
	open := 1 + uint32(s.epoch)
	if s.extensions().branches.open == open {
		return
	}
	m.timed(s)
	x := &s.ext.branches
	x.touch()
	origin := putInts(x.appendTo(nil, open), s.id, uint64(m.stamp), m.term, m.applied, m.loads.done, first.Sum())
	if len(x.list) == maxBranches {
		x.list = slices.Delete(x.list, 0, 1)
	}
	x.list, x.open = append(x.list, branch{max(1, xxhash.Sum64(origin)), s.newest()}), open
}

// reach returns the last id of s that is not after a position. known is false if s does not have the branch.
func (s *storeState) reach(p Position) (through message.ID, known bool) {
	x := &s.extensions().branches
	switch at := slices.IndexFunc(x.list, func(b branch) bool { return b.name == p.Branch }); {
	case at < 0:
		return 0, false
	case at+1 < len(x.list):
		return min(p.ID, x.list[at+1].after), true
	case x.open == 0:
		return min(p.ID, s.newest()), true
	}
	return p.ID, true
}
