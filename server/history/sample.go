package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

const (
	// Step is the time between two samples, and kept the time for which a server keeps them.
	Step = 10 * time.Second
	kept = time.Hour
	// mostListed bounds the stores of a sample, its durables, and its clusters without figures. An hour of full
	// samples takes 3 MB, and the names.
	mostListed = 50
)

// Values describe a durable, a store, or all stores.
type Values struct {
	// These are per second. Dropped includes DeadLetters and Expired. A durable lacks the first two.
	Published      float32 `json:"published,omitempty"`
	PublishedBytes float32 `json:"published_bytes,omitempty"`
	Delivered      float32 `json:"delivered,omitempty"`
	Acknowledged   float32 `json:"acknowledged,omitempty"`
	Redelivered    float32 `json:"redelivered,omitempty"`
	DeadLetters    float32 `json:"dead_letters,omitempty"`
	Expired        float32 `json:"expired,omitempty"`
	Dropped        float32 `json:"dropped,omitempty"`
	// A store has these two, also per second. Unwanted includes the other.
	Unwanted          float32 `json:"unwanted,omitempty"`
	UnwantedFromLinks float32 `json:"unwanted_from_links,omitempty"`

	Pending      float32 `json:"pending,omitempty"`
	Unacked      float32 `json:"unacked,omitempty"`
	Delayed      float32 `json:"delayed,omitempty"`
	OldestDueAge float32 `json:"oldest_due_age,omitempty"` // in nanoseconds
}

func (v *Values) add(w *Values) {
	v.Published += w.Published
	v.PublishedBytes += w.PublishedBytes
	v.Delivered += w.Delivered
	v.Acknowledged += w.Acknowledged
	v.Redelivered += w.Redelivered
	v.DeadLetters += w.DeadLetters
	v.Expired += w.Expired
	v.Dropped += w.Dropped
	v.Unwanted += w.Unwanted
	v.UnwantedFromLinks += w.UnwantedFromLinks
	v.Pending += w.Pending
	v.Unacked += w.Unacked
	v.Delayed += w.Delayed
	v.OldestDueAge = max(v.OldestDueAge, w.OldestDueAge)
}

// weight says how busy something is: its backlog, and its traffic of a minute.
func (v *Values) weight() float32 { return v.Pending + 60*(v.Published+v.Delivered+v.Dropped) }

// entry has the values of a store, or of one of its durables.
type entry struct {
	Store   string `json:"store"`
	Durable string `json:"durable,omitempty"`
	Values
}

// busiest has the entries with the greatest weight.
type busiest struct {
	Entries []entry `json:"entries,omitempty"`
	// Cut says that entries were left out. Otherwise the values of all others are 0.
	Cut   bool    `json:"cut,omitempty"`
	least float32 // with Cut: the weight that a further entry must exceed
}

// consider adds an entry that b does not have. The caller calls trim at the end.
func (b *busiest) consider(e *entry) {
	if e.Values == (Values{}) || b.Cut && e.weight() <= b.least {
		return
	}
	if b.Entries = append(b.Entries, *e); len(b.Entries) >= 2*mostListed {
		b.trim()
	}
}

// merge adds the entries of another server. Both have counted for a store if its leader has moved.
func (b *busiest) merge(other *busiest) {
	b.Cut = b.Cut || other.Cut
	for i := range other.Entries {
		e := &other.Entries[i]
		if have := b.find(e.Store, e.Durable); have != nil {
			have.add(&e.Values)
		} else {
			b.Entries = append(b.Entries, *e)
		}
	}
}

// trim keeps mostListed entries, and no spare memory.
func (b *busiest) trim() {
	if len(b.Entries) > mostListed {
		slices.SortStableFunc(b.Entries, func(x, y entry) int { return cmp.Compare(y.weight(), x.weight()) })
		b.Entries, b.Cut, b.least = b.Entries[:mostListed], true, b.Entries[mostListed-1].weight()
	}
	b.Entries = slices.Clone(b.Entries)
}

func (b *busiest) find(store, durable string) *entry {
	for i := range b.Entries {
		if e := &b.Entries[i]; e.Store == store && e.Durable == durable {
			return e
		}
	}
	return nil
}

// figures are the values that reports and samples share.
type figures struct {
	Total    Values  `json:"total,omitzero"`
	Stores   busiest `json:"stores,omitzero"`
	Durables busiest `json:"durables,omitzero"`
	// Lag has, by server, the most entries that one of its services lacks.
	Lag map[string]uint64 `json:"lag,omitempty"`
}

// report has what a server has counted since its previous report, and the backlogs of the clusters that it leads.
type report struct {
	figures
	Leads []uint64 `json:"leads,omitempty"`
}

// sample describes the realm. It does not change after it was made.
type sample struct {
	Time time.Time `json:"time"`
	figures
	// Unknown has the clusters for which no leader has reported, or two. If it is full, there may be more.
	Unknown []uint64 `json:"unknown,omitempty"`
	Note    string   `json:"note,omitempty"` // about new leaders
}

// newSample merges reports, which are by server. leaders has the last known leader of each cluster, and gets the
// present ones.
func newSample(at time.Time, clusters []catalog.ClusterView, reports map[string]*report, leaders map[uint64]string) *sample {
	s := &sample{Time: at, figures: figures{Lag: map[string]uint64{}}}
	claims := map[uint64][]string{}
	for server, r := range reports {
		s.Total.add(&r.Total)
		s.Stores.merge(&r.Stores)
		s.Durables.merge(&r.Durables)
		for name, entries := range r.Lag {
			if reports[name] != nil { // a server that is down has no lag
				s.Lag[name] = max(s.Lag[name], entries)
			}
		}
		for _, id := range r.Leads {
			claims[id] = append(claims[id], server)
		}
	}
	s.Stores.trim()
	s.Durables.trim()
	moved := 0
	for i := range clusters {
		c := &clusters[i]
		if len(claims[c.ID]) != 1 {
			if len(s.Unknown) < mostListed {
				s.Unknown = append(s.Unknown, c.ID)
			}
			continue
		}
		leader := claims[c.ID][0]
		if was := leaders[c.ID]; was != "" && was != leader {
			moved, s.Note = moved+1, leader+" leads "+c.Name
		}
		leaders[c.ID] = leader
	}
	if moved > 1 {
		s.Note = fmt.Sprintf("%d new leaders", moved)
	}
	return s
}

// Subject selects a store, one of its durables, or with the zero value all stores.
type Subject struct {
	Cluster        uint64 // of the store
	Store, Durable string
}

// Point is what a sample says of a subject.
type Point struct {
	Time   time.Time         `json:"time"`
	Values *Values           `json:"values"` // nil if they are not known
	Lag    map[string]uint64 `json:"lag"`    // entries, by server
	Note   string            `json:"note,omitempty"`
}

func (s *sample) point(of Subject) Point {
	p, list := Point{Time: s.Time, Lag: s.Lag, Note: s.Note}, &s.Stores
	if of.Durable != "" {
		list = &s.Durables
	}
	switch e := list.find(of.Store, of.Durable); {
	case of.Store == "":
		if len(s.Unknown) == 0 {
			p.Values = &s.Total
		}
	case len(s.Unknown) == mostListed || slices.Contains(s.Unknown, of.Cluster):
	case e != nil:
		p.Values = &e.Values
	case !list.Cut:
		p.Values = &Values{}
	}
	return p
}
