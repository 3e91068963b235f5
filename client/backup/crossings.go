package backup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// The kinds of the pages in which package store saves how far links have come. TestCrossingsAgreeWithTheStore
// compares this file with that package.
const (
	pageBranches = 20 // of a source: each branch, with the last id before it
	pageInlets   = 21 // of a destination: for each source, the last id of each branch
	pageOutlet   = 49 // of an outlet: the last confirmed id
)

// position is an id of a source, with a branch of its history.
type position struct {
	branch uint64
	id     message.ID
}

// crossings has what one state file says about links.
type crossings struct {
	stores    []string              // by position
	durables  []realm.Pair          // by position; zero except for outlets
	branches  map[string][]position // by source, the oldest first
	confirmed map[realm.Pair]message.ID
	arrived   map[realm.Pair][]position // the newest last
}

func newCrossings() *crossings {
	return &crossings{branches: map[string][]position{}, confirmed: map[realm.Pair]message.ID{}, arrived: map[realm.Pair][]position{}}
}

// add takes the next record of the file. Package statefile has checked that its owner exists.
func (c *crossings) add(r statefile.Record) error {
	switch r := r.(type) {
	case *statefile.Store:
		c.stores = append(c.stores, r.Name)
	case *statefile.Durable:
		var p realm.Pair
		if to, outlet := strings.CutPrefix(r.Name, statefile.OutletPrefix); outlet {
			p = realm.Pair{From: c.stores[r.Store], To: to}
		}
		c.durables = append(c.durables, p)
	case *statefile.Page:
		return c.addPage(r)
	}
	return nil
}

func (c *crossings) addPage(p *statefile.Page) error {
	in := &pageReader{rest: p.Value}
	switch {
	case p.Durable && p.Kind == pageOutlet:
		c.confirmed[c.durables[p.Owner]] = message.ID(in.number())
	case !p.Durable && p.Kind == pageBranches:
		in.number() // whether the last branch continues: it never does in a file
		c.branches[c.stores[p.Owner]] = in.positions()
	case !p.Durable && p.Kind == pageInlets:
		for range in.count() {
			from := in.text()
			in.number() // the time of the last batch
			c.arrived[realm.Pair{From: from, To: c.stores[p.Owner]}] = in.positions()
		}
	}
	if in.err != nil {
		return &statefile.Error{Code: statefile.Altered, Reason: in.err.Error()}
	}
	return nil
}

// pageReader decodes a page. After an error, it returns zeros.
type pageReader struct {
	rest []byte
	err  error
}

func (r *pageReader) fail() { r.rest, r.err = nil, errors.New("a page of a link is cut off") }

func (r *pageReader) number() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// count reads the length of a list, whose elements take at least a byte.
func (r *pageReader) count() int {
	n := r.number()
	if n > uint64(len(r.rest)) {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *pageReader) text() string {
	n := r.count()
	text := string(r.rest[:n])
	r.rest = r.rest[n:]
	return text
}

func (r *pageReader) positions() (list []position) {
	for range r.count() {
		list = append(list, position{r.number(), message.ID(r.number())})
	}
	return list
}

// reached returns the id after which a link continues when both files are loaded, as store.Outlet.Reached does.
// The history of the source ends with last.
func reached(branches []position, last message.ID, arrived []position) message.ID {
	for _, b := range slices.Backward(branches) {
		if at := slices.IndexFunc(arrived, func(p position) bool { return p.branch == b.branch }); at >= 0 {
			return min(arrived[at].id, last)
		}
		last = b.id
	}
	return 0
}

// LinkGaps compares the files of the two ends of each link, after Verify. It returns a text for each link that
// would lose messages after a restoration.
func (b *Backup) LinkGaps() (gaps []string) {
	if b.realm == nil {
		return nil
	}
	files, last := map[string]*state{}, map[string]message.ID{} // by store
	for _, loads := range b.plan.loads {
		for _, l := range loads {
			for _, name := range l.stores {
				files[name] = l.from
			}
			for _, s := range l.from.manifest.Stores {
				if files[s.Name] == l.from {
					last[s.Name] = s.LastID
				}
			}
		}
	}
	for i := range b.realm.Links {
		l := &b.realm.Links[i]
		var found []string
		for p := range l.Pairs() {
			from, to := files[p.From], files[p.To]
			if from == nil || to == nil || from == to { // a gap or a note names a store without a file
				continue
			}
			through := reached(from.links.branches[p.From], last[p.From], to.links.arrived[p])
			if confirmed := from.links.confirmed[p]; through < confirmed {
				found = append(found, fmt.Sprintf("store %s lacks messages of store %s after id %v and up to %v, and gets them only if that store retains them", p.To, p.From, through, confirmed))
			}
		}
		if len(found) > 1 {
			found[0] += ", with a gap in " + usertext.Count(len(found)-1, "more pair")
		}
		if len(found) > 0 {
			gaps = append(gaps, fmt.Sprintf("link %s: %s", l.Name, found[0]))
		}
	}
	return gaps
}
