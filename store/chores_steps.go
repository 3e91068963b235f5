package store

import (
	"cmp"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// Replicas must end a piece of work at the same message, so they cannot ask a clock. They count steps instead. A step is the
// removal of one batch among its neighbours, and takes about 0.1 µs.
//
// Invariant: the steps follow from the replicated state. They never depend on which pages are open, or on what a replica has cached.
// These numbers decide the effect of commands at [LevelPieces], so they are frozen with that level.
const (
	pieceWork  = 1 << 16 // the steps of a piece
	runWork    = 8       // a run of ids that does not continue the one before
	searchWork = 3       // a batch that is looked up alone before it is removed
	keyWork    = 64      // the deletion of a key
	openWork   = 96      // the first visit to a page of an index that has closed pages
	pageWork   = 16      // the deletion of a page of a table or a calendar
)

// effort is what is left of a piece of work.
type effort struct {
	steps  int
	opened map[openedPage]bool // for look-ups only
	next   message.ID          // the id after the last one that was counted
}

// openedPage is a page that a piece has paid for. A piece pays for fewer than hotPages, so they stay open.
type openedPage struct {
	index  *index
	number uint64
}

// SetPiece gives a piece of work so many steps, also after Reset. Tests reach the paths of large backlogs with it.
// All machines that apply one log need the same number.
func (m *Machine) SetPiece(steps int) { m.pieceSteps = steps }

// piece returns a whole piece of work.
func (m *Machine) piece() effort { return effort{steps: cmp.Or(m.pieceSteps, pieceWork)} }

// few returns a number of messages that a command handles at once, even if its entry has no steps left.
func (m *Machine) few() uint64 { return uint64(m.piece().steps / 256) }

// stride returns how many messages a loop may handle before it looks at its steps again.
func (m *Machine) stride() uint64 { return uint64(max(1, m.piece().steps/128)) }

func (e *effort) left() bool { return e.steps > 0 }

// opens reports whether e visits a page for the first time.
func (e *effort) opens(p openedPage) bool {
	if e.opened[p] {
		return false
	}
	if e.opened == nil {
		e.opened = map[openedPage]bool{}
	}
	e.opened[p] = true
	return true
}

// visit counts the batches of r with so many steps each, as far as they are on one page. It returns the last id that it has counted.
func (e *effort) visit(x *index, r Range, perBatch int) message.ID {
	if r.First != e.next {
		e.steps -= runWork
	}
	if at := x.pageOf(r.First); at < len(x.pages) {
		p := x.pages[at]
		r.Last = min(r.Last, p.last)
		if begin := p.begin(); begin <= r.Last {
			idsOfBatch := uint64(p.last-begin)/uint64(p.len()) + 1
			steps := perBatch * int(uint64(r.Last-max(r.First, begin))/idsOfBatch+1)
			if len(x.pages) > hotPages && e.opens(openedPage{x, p.number}) {
				steps = max(steps, openWork)
			}
			e.steps -= steps
		}
	}
	e.next = r.Last + 1
	return r.Last
}

// reach counts the ids of a set in r until no step is left. Each id takes perID more steps. It returns the id up to which
// it has counted, which is r.Last if it has counted all. It counts at least one id.
func (e *effort) reach(x *index, ids *durable.Pending, r Range, perID int) message.ID {
	for from := r.First; ; {
		first, n, ok := ids.NextRun(from)
		if !ok || first > r.Last {
			return r.Last
		}
		if from > r.First && !e.left() {
			return from - 1
		}
		if perID > 0 {
			n = min(n, uint64(max(1, e.steps/perID)))
		}
		last := e.visit(x, Range{first, min(first+message.ID(n-1), r.Last)}, 1)
		e.steps -= perID * int(last-first+1)
		if last == r.Last {
			return last
		}
		from = last + 1
	}
}

// keySteps returns the steps that each message of d takes beside its batch, when it leaves.
func (d *durableState) keySteps() int {
	if d.keyed() {
		return keyWork
	}
	return 0
}

// unsavedPieces is after how many pieces the machine asks for a checkpoint.
const unsavedPieces = 4

// unsavedPages is how many pages of a large index count as one more piece. A scattered expiry leaves each to be written, with a sheet.
const unsavedPages = 200

// spent notes what is left of a piece. Everyday work takes a small part of one, and waits for the usual checkpoint.
func (m *Machine) spent(e effort) {
	if e.steps < m.piece().steps/2 {
		m.unsaved += 1 + len(e.opened)/unsavedPages
	}
}

// WantsCheckpoint implements cluster.Hurried. The commands for pieces are tiny, and each changes many pages and frees many entries.
func (m *Machine) WantsCheckpoint() bool {
	return m.unsaved >= unsavedPieces || len(m.entries.dead) >= unsavedPieces*pieceWork
}

// cover is reach for all of r, however few steps are left.
func (e *effort) cover(x *index, ids *durable.Pending, r Range, perID int) {
	const credit = 1 << 30
	e.steps += credit
	e.reach(x, ids, r, perID)
	e.steps -= credit
}
