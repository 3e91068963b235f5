package durable

import (
	"math/bits"
	"slices"

	"github.com/perdure/perdure/message"
)

// Each message with a time of its own needs a note of 32 bytes. But the notes of a sheet have neighbouring ids, and their
// times differ by much less than 64 bits. So an old sheet is packed: a note becomes one word, with its distances from the
// sheet's earliest step and lowest id. For example, 128 single messages that are due within a month take 24 bits for the step,
// and 7 for the id.
//
// Such times come due on all sheets at once. So everything but an append works on the words, and unpacks no sheet.
//
// Invariant: a sheet has the same notes, and the same page, in both forms.

// sheet is a page with runs of neighbouring ids. It has at least one note, and its notes ascend.
type sheet struct {
	head   note // a copy of the first note
	number uint64
	at     int    // position in the heap
	ids    Range  // see span; zero if it must be computed again
	notes  []note // nil if the sheet is packed
	packed packedNotes
	mark   Mark
}

// packedNotes has a word for each note. From its lowest bit on, a word has First - id, Last - First, early, and the steps after step.
type packedNotes struct {
	words []uint64
	step  uint64
	id    message.ID

	// The bits at which fields begin. All are below 64; a shift by n%64 tells that to the compiler.
	lengthAt, earlyAt, stepAt uint8
}

// run returns the ids of a word.
func (p *packedNotes) run(word uint64) Range {
	first := p.id + message.ID(word&(1<<(p.lengthAt%64)-1))
	return Range{first, first + message.ID(word&(1<<(p.earlyAt%64)-1)>>(p.lengthAt%64))}
}

// note decodes a word.
func (p *packedNotes) note(word uint64) note {
	return note{p.step + word>>(p.stepAt%64), word & (1<<(p.stepAt%64) - 1) >> (p.earlyAt % 64), p.run(word)}
}

// pack gives s these notes, and does not keep the slice. If they do not fit into words, as across a jump of the
// ids, the sheet is open afterwards.
func (s *sheet) pack(notes []note) {
	ids := notes[0].Range
	var length, early uint64
	for _, n := range notes {
		ids = cover(ids, n.Range)
		length |= uint64(n.Last - n.First)
		early |= n.early
	}
	s.ids = ids
	step := notes[0].step
	lengthAt := uint8(bits.Len64(uint64(ids.Last - ids.First)))
	earlyAt := lengthAt + uint8(bits.Len64(length))
	stepAt := earlyAt + uint8(bits.Len64(early))
	if int(stepAt)+bits.Len64(notes[len(notes)-1].step-step) >= 64 {
		s.notes = append([]note(nil), notes...)
		return
	}
	words := make([]uint64, len(notes))
	for i, n := range notes {
		words[i] = uint64(n.First-ids.First) | uint64(n.Last-n.First)<<(lengthAt%64) | n.early<<(earlyAt%64) | (n.step-step)<<(stepAt%64)
	}
	s.notes = nil
	s.packed = packedNotes{words: words, step: step, id: ids.First, lengthAt: lengthAt, earlyAt: earlyAt, stepAt: stepAt}
}

// unpack opens a packed sheet.
func (s *sheet) unpack() {
	s.notes = s.read(new([sheetRuns]note))
	s.packed = packedNotes{}
}

// read returns the notes of s. It decodes those of a packed sheet into room.
func (s *sheet) read(room *[sheetRuns]note) []note {
	if s.notes != nil {
		return s.notes
	}
	notes := room[:len(s.packed.words)]
	for i, word := range s.packed.words {
		notes[i] = s.packed.note(word)
	}
	return notes
}

// len returns the number of notes.
func (s *sheet) len() int { return len(s.notes) + len(s.packed.words) }

// note returns the note at a position.
func (s *sheet) note(i int) note {
	if s.notes != nil {
		return s.notes[i]
	}
	return s.packed.note(s.packed.words[i])
}

// grown records that an open sheet has gained the ids of n.
func (s *sheet) grown(n note) {
	s.head = s.notes[0]
	if s.ids != (Range{}) {
		s.ids = cover(s.ids, n.Range)
	}
}

// removeHead removes the first note, which must not be the only one.
func (s *sheet) removeHead() {
	if s.head.First == s.ids.First || s.head.Last == s.ids.Last {
		s.ids = Range{}
	}
	if s.notes != nil {
		s.notes = s.notes[1:]
	} else {
		s.packed.words = s.packed.words[1:]
	}
	s.head = s.note(0)
}

// span returns the lowest and the highest id of a sheet.
func (s *sheet) span() Range {
	if s.ids != (Range{}) {
		return s.ids
	}
	ids := s.head.Range
	for _, n := range s.notes {
		ids = cover(ids, n.Range)
	}
	for _, word := range s.packed.words {
		ids = cover(ids, s.packed.run(word))
	}
	s.ids = ids
	return ids
}

// indexOf returns the position of the first note with an id, or -1.
func (s *sheet) indexOf(id message.ID) int {
	has := func(r Range) bool { return r.First <= id && id <= r.Last }
	switch {
	case s.ids != (Range{}) && !has(s.ids):
		return -1
	case s.notes != nil:
		return slices.IndexFunc(s.notes, func(n note) bool { return has(n.Range) })
	}
	return slices.IndexFunc(s.packed.words, func(word uint64) bool { return has(s.packed.run(word)) })
}

// cover returns the least range that contains a and b.
func cover(a, b Range) Range { return Range{min(a.First, b.First), max(a.Last, b.Last)} }
