package dispatch

import (
	"slices"
	"sort"

	"github.com/perdure/perdure/message"
)

const (
	// reasonsRoom bounds the texts in one list of reasons, in bytes. Further runs get none.
	reasonsRoom = 16 << 20
	// reasonCost is what a run takes besides its text.
	reasonCost = 32
	// sweptPerCall is how many runs one call of Sweep looks at, on average.
	sweptPerCall = 1024
)

// Reasons has a text for runs of failed messages. Neighbours with the same text are one run.
type Reasons struct {
	runs  []reason // ascending and disjoint
	bytes int      // of runs
	calls int      // of Sweep, since it last looked
}

type reason struct {
	Range
	text string
}

// from returns the position of the first run that does not end below id.
func (r *Reasons) from(id message.ID) int {
	return sort.Search(len(r.runs), func(i int) bool { return r.runs[i].Last >= id })
}

// Of returns the text of a message, and reports whether the list has the message.
func (r *Reasons) Of(id message.ID) (string, bool) {
	if i := r.from(id); i < len(r.runs) && r.runs[i].First <= id {
		return r.runs[i].text, true
	}
	return "", false
}

// Set gives messages a text, in place of an earlier one.
func (r *Reasons) Set(run Range, text string) {
	if r.bytes >= reasonsRoom {
		text = ""
	}
	// The runs from i to j overlap the new one, or touch it.
	i := r.from(run.First - 1)
	j := i
	for j < len(r.runs) && r.runs[j].First <= run.Last+1 {
		j++
	}
	with := append(make([]reason, 0, 3), reason{run, text})
	if i < j {
		if after := r.runs[j-1]; after.Last > run.Last && after.text == text {
			with[0].Last = after.Last
		} else if after.Last > run.Last {
			after.First = run.Last + 1
			with = append(with, after)
		}
		if before := r.runs[i]; before.First < run.First && before.text == text {
			with[0].First = before.First
		} else if before.First < run.First {
			before.Last = run.First - 1
			with = slices.Insert(with, 0, before)
		}
	}
	r.bytes += bytesOf(with) - bytesOf(r.runs[i:j])
	r.runs = slices.Replace(r.runs, i, j, with...)
}

// Sweep forgets the runs without a pending message. It looks at a long list only now and then.
func (r *Reasons) Sweep(src Source) {
	if r.calls++; r.calls*sweptPerCall < len(r.runs) {
		return
	}
	r.runs = slices.DeleteFunc(r.runs, func(x reason) bool {
		first, _, ok := src.NextRun(x.First)
		return !ok || first > x.Last
	})
	r.bytes, r.calls = bytesOf(r.runs), 0
}

func bytesOf(runs []reason) (n int) {
	for _, x := range runs {
		n += reasonCost + len(x.text)
	}
	return n
}
