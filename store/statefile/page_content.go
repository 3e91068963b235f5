package statefile

import (
	"math"

	"github.com/perdure/perdure/message"
)

// The pages that programs read in a file without a store. Package store writes them, and takes their kinds from here.
const (
	PageBranches = 20 // of a store: see Branches
	PageInlets   = 21 // of a store: see Inlets
	PageRecord   = 32 // of a durable: see Counters
	PageOutlet   = 49 // of a durable: see Outlet
)

// Position is an id of a link's source, with a branch of its history.
type Position struct {
	Branch uint64
	ID     message.ID
}

// Branches are those of a link's source, the oldest first. Each has the last id before it.
type Branches []Position

// Inlets are of a link's destination. For each source they have the last id of each branch, the newest last.
type Inlets map[string][]Position

// Outlet is the durable in which a source keeps the messages for a destination.
type Outlet struct{ Confirmed message.ID }

// Counters are those of a durable.
type Counters struct{ Purged uint64 }

// purgedAt is the number of counters before that of the purged messages.
const purgedAt = 7

// Content returns the Branches, Inlets, Outlet or Counters in a page, or nil for a page of another kind.
func (p *Page) Content() (content any, err error) {
	c := &cursor{b: p.Value}
	switch {
	case !p.Durable && p.Kind == PageBranches:
		c.uint64() // whether the last branch continues: it never does in a file
		content = Branches(c.positions())
	case !p.Durable && p.Kind == PageInlets:
		inlets := Inlets{}
		for range c.count(math.MaxInt, 1) {
			from := c.text(math.MaxUint64)
			c.uint64() // the time of the last batch
			inlets[from] = c.positions()
		}
		content = inlets
	case p.Durable && p.Kind == PageOutlet:
		content = Outlet{message.ID(c.uint64())}
	case p.Durable && p.Kind == PageRecord:
		for range purgedAt {
			c.uint64()
		}
		content = Counters{c.uint64()}
	}
	if c.failed {
		return nil, &Error{Code: Altered, Reason: "a page of a link or of a durable's counters is cut off"}
	}
	return content, nil
}

func (c *cursor) positions() (list []Position) {
	for range c.count(math.MaxInt, 2) {
		list = append(list, Position{c.uint64(), message.ID(c.uint64())})
	}
	return list
}
