package store

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/message"
)

// maxAgain bounds spare.again. Beyond it, the next search begins at the first of these ranges.
const maxAgain = 4096

// spare remembers where a full store need not search for retained batches that it can give up.
// Durables want those batches too. It is not saved: it makes a search quicker, and never changes
// its result.
type spare struct {
	from   message.ID // no search has looked at the batches from here on
	again  []Range    // earlier batches that may make room
	wanted volume     // the store holds at least this much without its retention
}

// leave notes that n messages from first on are about to leave d.
func (x *spare) leave(d *durableState, first message.ID, n uint64) {
	if x.from == 0 || d.retains() {
		return
	}
	if x.wanted != (volume{}) {
		x.wanted = x.wanted.minus(volume{n, d.store.index.weigh(first, n)})
	}
	if first < x.from {
		x.again = append(x.again, Range{first, first + message.ID(n-1)})
		x.tidy()
	}
}

// tidy keeps again within its bound.
func (x *spare) tidy() {
	if len(x.again) <= maxAgain {
		return
	}
	for _, r := range x.again {
		x.from = min(x.from, r.First)
	}
	x.again = nil
}

// search visits the batches that may make room, the oldest first, until visit has enough. Later
// searches skip a batch that does not help, until one of its messages leaves a durable. After such a batch, skip says where to continue.
func (x *spare) search(in *index, skip func(message.ID) message.ID, visit func(batch) (helps, enough bool)) {
	todo := slices.DeleteFunc(x.again, func(r Range) bool { return r.First >= x.from })
	slices.SortFunc(todo, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	todo, x.again = append(todo, Range{x.from, ^message.ID(0)}), nil
	var next message.ID
	for i, r := range todo {
		for helped := false; ; {
			page, at, _ := in.find(max(next, r.First))
			if page == len(in.pages) || in.pages[page].batches[at].first > r.Last {
				break
			}
			b := in.pages[page].batches[at]
			helps, enough := visit(b)
			if helps && helped {
				x.again[len(x.again)-1].Last = b.last()
			} else if helps {
				x.again = append(x.again, Range{b.first, b.last()})
			}
			helped, next, x.from = helps, b.last()+1, max(x.from, b.last()+1)
			if enough {
				for _, rest := range todo[i : len(todo)-1] {
					if rest.Last >= next {
						x.again = append(x.again, Range{max(rest.First, next), rest.Last})
					}
				}
				return
			}
			if !helps {
				next = skip(next)
				x.from = max(x.from, next)
			}
		}
	}
}
