package backup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// crossings has what one state file says about links.
type crossings struct {
	stores    []string                        // by position
	durables  []realm.Pair                    // by position; zero except for outlets
	branches  map[string][]statefile.Position // by source, the oldest first
	confirmed map[realm.Pair]message.ID
	arrived   map[realm.Pair][]statefile.Position // the newest last
}

func newCrossings() *crossings {
	return &crossings{branches: map[string][]statefile.Position{}, confirmed: map[realm.Pair]message.ID{}, arrived: map[realm.Pair][]statefile.Position{}}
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
	content, err := p.Content()
	switch content := content.(type) {
	case statefile.Outlet:
		c.confirmed[c.durables[p.Owner]] = content.Confirmed
	case statefile.Branches:
		c.branches[c.stores[p.Owner]] = content
	case statefile.Inlets:
		for from, positions := range content {
			c.arrived[realm.Pair{From: from, To: c.stores[p.Owner]}] = positions
		}
	}
	return err
}

// reached returns the id after which a link continues when both files are loaded, as store.Outlet.Reached does.
// The history of the source ends with last.
func reached(branches []statefile.Position, last message.ID, arrived []statefile.Position) message.ID {
	for _, b := range slices.Backward(branches) {
		if at := slices.IndexFunc(arrived, func(p statefile.Position) bool { return p.Branch == b.Branch }); at >= 0 {
			return min(arrived[at].ID, last)
		}
		last = b.ID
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
