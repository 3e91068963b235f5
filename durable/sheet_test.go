package durable

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/perdure/perdure/message"
)

// plainSheets is a model of the sheets of a calendar, without a heap, copies or packing.
type plainSheets []*plainSheet

type plainSheet struct {
	number uint64
	notes  []note
}

func (p *plainSheets) append(n note) {
	number := uint64(firstSheet)
	if len(*p) > 0 {
		s := (*p)[len(*p)-1]
		for i, o := range s.notes {
			if o.time() == n.time() && o.Last+1 == n.First {
				s.notes[i].Last = n.Last
				return
			}
		}
		if len(s.notes) < sheetRuns {
			s.notes = append(s.notes, n)
			slices.SortFunc(s.notes, note.compare)
			return
		}
		number = s.number + 1
	}
	*p = append(*p, &plainSheet{number, []note{n}})
}

func (p *plainSheets) take() note {
	s := slices.MinFunc(*p, func(a, b *plainSheet) int { return a.notes[0].compare(b.notes[0]) })
	n := s.notes[0]
	s.notes = s.notes[1:]
	*p = slices.DeleteFunc(*p, func(s *plainSheet) bool { return len(s.notes) == 0 })
	return n
}

// discard returns the spans that it has asked about.
func (p *plainSheets) discard(r Range, needed func(Range) bool) (asked []Range) {
	*p = slices.DeleteFunc(*p, func(s *plainSheet) bool {
		span := s.notes[0].Range
		for _, n := range s.notes {
			span = Range{min(span.First, n.First), max(span.Last, n.Last)}
		}
		if span.Last < r.First || span.First > r.Last {
			return false
		}
		asked = append(asked, span)
		return !needed(span)
	})
	return asked
}

// compare checks the pages, the runs and some times of c. It returns a calendar that has loaded these pages.
func (p *plainSheets) compare(t *testing.T, c *Calendar, rng *rand.Rand) *Calendar {
	t.Helper()
	loaded := new(Calendar)
	var runs, want []Range
	for _, s := range *p {
		var page []byte
		var step uint64
		for _, n := range s.notes {
			for _, v := range []uint64{n.step - step, uint64(n.First), uint64(n.Last-n.First) | n.early<<56} {
				page = binary.AppendUvarint(page, v)
			}
			step = n.step
			want = append(want, n.Range)
		}
		if got, _ := c.AppendPage(nil, s.number); !bytes.Equal(got, page) {
			t.Fatalf("page %x is %x, want %x", s.number, got, page)
		}
		if err := loaded.LoadPage(s.number, page); err != nil {
			t.Fatal(err)
		}
		n := s.notes[rng.IntN(len(s.notes))]
		for _, id := range []message.ID{n.First, n.Last} {
			if at, ok := c.TimeOf(id); !ok || at != n.time() {
				t.Fatalf("the time of %v is %d, %v; want %d", id, at, ok, n.time())
			}
		}
	}
	c.Each(func(r Range) { runs = append(runs, r) })
	if !slices.Equal(runs, want) || c.Len() != len(want) {
		t.Fatalf("the runs differ: the calendar yields %d and counts %d, want %d", len(runs), c.Len(), len(want))
	}
	return loaded
}

// The seeds choose the widths of times, gaps and runs, so that some sheets fit into words and others do not.
func TestPackedSheetsAgreeWithModel(t *testing.T) {
	for seed := range uint64(40) {
		t.Log("seed", seed)
		rng := rand.New(rand.NewPCG(seed, 5))
		times, gaps, lengths := int64(1)<<(26+rng.IntN(36)), message.ID(1)<<(seed%4*9), message.ID(1)<<(seed%3*6)
		c, model, next := new(Calendar), new(plainSheets), message.ID(1+seed%2<<48)
		for range 80 {
			switch rng.IntN(4) {
			case 0, 1:
				for range rng.IntN(150) {
					first := next + message.ID(rng.Uint64())%gaps
					next = first + 1 + message.ID(rng.Uint64())%lengths
					add := c.Append
					if seed%5 < 2 {
						add = c.AppendFine
					}
					at := add(1e18+rng.Int64N(times), first, next-1)
					model.append(note{stepOf(at), uint64(timeOf(stepOf(at))-at) / FineStep, Range{first, next - 1}})
				}
			case 2:
				for range min(c.Len(), rng.IntN(150)) {
					want := model.take()
					got := c.Take(want.time(), 1, c.Take(want.time()-1, 1, nil))
					if _, left := c.TimeOf(want.First); left || !slices.Equal(got, []Range{want.Range}) {
						t.Fatalf("took %v, want %v; it still has a time: %v", got, want, left)
					}
				}
			case 3:
				first := next - message.ID(rng.Uint64())%min(next, 500*(gaps+lengths))
				r := Range{first, first + 200*(gaps+lengths)}
				needed := func(r Range) bool { return (r.First+first)%4 != 0 }
				var asked []Range
				c.Discard(r, func(span Range) bool {
					asked = append(asked, span)
					return needed(span)
				})
				if want := model.discard(r, needed); !slices.Equal(asked, want) {
					t.Fatalf("Discard asks about %v, want %v", asked, want)
				}
			}
			if loaded := model.compare(t, c, rng); rng.IntN(15) == 0 {
				c = loaded
			}
		}
	}
}

// A time of its own takes ten bytes, also with the high ids of a later epoch.
func TestSheetsAreSmall(t *testing.T) {
	const runs = 50_000
	rng, c := rand.New(rand.NewPCG(1, 1)), new(Calendar)
	for i := range message.ID(runs) {
		id := 3<<48 + 1000*i
		c.Append(1e18+rng.Int64N(365*24*3600e9), id, id)
	}
	size := 0
	for _, s := range c.sheets.list {
		size += int(unsafe.Sizeof(*s)) + cap(s.notes)*int(unsafe.Sizeof(note{})) + 8*cap(s.packed.words)
	}
	if size > 10*runs {
		t.Errorf("%d runs take %d bytes", runs, size)
	}
}
