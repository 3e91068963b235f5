package store

import (
	"slices"
	"sort"

	"github.com/perdure/perdure/message"
)

// keyRef leads from an id to its key.
type keyRef struct {
	id   message.ID
	hash uint64 // of the key
}

// idIndex has keyRefs in the order of their ids. Each put adds one and removes one, so it keeps them in plain
// runs, which it searches quickly and changes without an allocation. The zero value is empty.
type idIndex struct {
	runs tree[message.ID, *idRun] // by from; the first one is from 0
	last *idRun
	len  int
}

// idRun has the refs from an id on, up to the next run.
type idRun struct {
	from message.ID
	refs []keyRef
}

// A run splits above runMost refs, and joins the one before it below runLeast.
const (
	runMost  = 64
	runLeast = runMost / 4
)

// seek returns the run to which an id belongs, and the place for the id in it. x must have a run.
func (x *idIndex) seek(id message.ID) (run *idRun, at int) {
	if run = x.last; id < run.from {
		treeOf(&x.runs).Descend(id, func(_ message.ID, r *idRun) bool {
			run = r
			return false
		})
	}
	return run, sort.Search(len(run.refs), func(i int) bool { return run.refs[i].id >= id })
}

// add adds r, unless its id is there.
func (x *idIndex) add(r keyRef) {
	if x.last == nil {
		x.begin(0, nil)
	}
	run, at := x.seek(r.id)
	switch {
	case at < len(run.refs) && run.refs[at].id == r.id:
		return
	case run == x.last && at == runMost: // ids come in order, so the run stays full
		x.begin(r.id, append(make([]keyRef, 0, runMost), r))
	default:
		x.fill(run, slices.Insert(run.refs, at, r))
	}
	x.len++
}

// remove removes an id, if it is there.
func (x *idIndex) remove(id message.ID) {
	if x.last == nil {
		return
	}
	run, at := x.seek(id)
	if at == len(run.refs) || run.refs[at].id != id {
		return
	}
	x.len--
	refs := slices.Delete(run.refs, at, at+1)
	if len(refs) < runLeast && run != x.last && run.from != 0 || len(refs) == 0 && run.from != 0 {
		treeOf(&x.runs).Delete(run.from)
		_, x.last, _ = treeOf(&x.runs).Max()
		run, _ = x.seek(run.from)
		refs = append(run.refs, refs...)
	}
	x.fill(run, refs)
}

// begin adds a run.
func (x *idIndex) begin(from message.ID, refs []keyRef) {
	run := &idRun{from, refs}
	if treeOf(&x.runs).Set(from, run); x.last == nil || from > x.last.from {
		x.last = run
	}
}

// fill gives a run its refs. A new run takes half of them if they are too many. Only the last run keeps more
// than a third of its memory unused.
func (x *idIndex) fill(run *idRun, refs []keyRef) {
	if len(refs) > runMost {
		upper := slices.Clone(refs[len(refs)/2:])
		x.begin(upper[0].id, upper)
		refs = refs[:len(refs)/2]
	}
	if len(refs) < cap(refs)*2/3 && run != x.last {
		refs = append(make([]keyRef, 0, len(refs)+len(refs)/8), refs...)
	}
	run.refs = refs
}

// ascend yields the refs from an id on, until yield returns false. x must not change meanwhile.
func (x *idIndex) ascend(id message.ID, yield func(keyRef) bool) {
	if x.last == nil {
		return
	}
	first, at := x.seek(id)
	treeOf(&x.runs).Ascend(first.from, func(_ message.ID, run *idRun) bool {
		for _, r := range run.refs[at:] {
			if !yield(r) {
				return false
			}
		}
		at = 0
		return true
	})
}
