package hosted

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
)

// A leader frees the entries that a standby lacks when they exceed standby_log. So it notes about once in a second how
// much it has applied. The lag is at most the difference between now and the last mark that the standby has.
// A new leader has no such mark. It reads its log backwards, a part in each pass, until it has one.

// maxMarks bounds a trail. A full one drops every second mark, so the bound of a standby that is catching up gets coarser.
const maxMarks = 256

// mark says that the entries up to an index have brought at least so much, and that all later ones were applied after a moment.
type mark struct {
	index, messages, bytes uint64
	at                     time.Time
}

// trail has the marks of one term of a leader.
type trail struct {
	mu       sync.Mutex
	term     uint64
	marks    []mark            // ascending
	ids      map[uint64]uint64 // by store: how many it had given at the last look
	messages uint64            // never falls, also if a store is deleted
}

// WatchStandbys extends the trails of the leaders among some services. The reconciler calls it in each pass.
func WatchStandbys(ctx context.Context, v *catalog.View, list []*Member) {
	for _, h := range list {
		if c := v.ClusterByID(h.Cluster); c.HasSites() && h.Leads() {
			if s, ok := h.watchStandbys(ctx, c); ok && s.since == nil && s.has > 0 && s.has+1 >= s.First {
				h.trail.reachBack(h.Log.Command, s.has)
			}
		}
	}
}

// sighting is what a leader knows of its standbys at one moment.
type sighting struct {
	cluster.Status
	standbys
	now   mark
	since *mark  // the last one that the standbys have; nil if they were behind the whole trail
	held  uint64 // bytes in the stores
}

// watchStandbys reports false unless the service is elected.
func (h *Member) watchStandbys(ctx context.Context, c *catalog.ClusterView) (s sighting, ok bool) {
	var err error
	s.now.at = time.Now()
	if s.Status, err = h.Group.Status(ctx); err != nil || s.Match == nil {
		return s, false
	}
	s.standbys, s.now.bytes = standbysOf(&s.Status, c.Standbys()), s.AppliedBytes
	err = h.Group.Do(ctx, func(cluster.Now) {
		ids := map[uint64]uint64{}
		h.Core.Stores(func(st store.Store) bool {
			_, bytes := st.Size()
			ids[st.ID()], s.held = idsGiven(st), s.held+bytes
			return true
		})
		s.now.index = h.Core.Applied()
		s.now, s.since = h.trail.extend(s.Term, s.now, ids, s.has)
	})
	return s, err == nil
}

// idsGiven returns how many ids a store has given, in the epochs that it remembers.
func idsGiven(st store.Store) uint64 {
	n := st.LastID().Counter()
	for _, f := range st.Forks() {
		n += f.Last.Counter()
	}
	return n
}

// extend completes a mark with the count of messages, and adds it. It also returns the last mark up to the entry has, or nil.
func (t *trail) extend(term uint64, now mark, ids map[uint64]uint64, has uint64) (mark, *mark) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term != term { // a snapshot may have come between
		t.term, t.marks = term, nil
	}
	for id, n := range ids {
		if n >= t.ids[id] { // otherwise a load has replaced the store
			n -= t.ids[id]
		}
		t.messages += n
	}
	t.ids, now.messages = ids, t.messages
	if n := len(t.marks); n > 0 && t.marks[n-1].index == now.index {
		t.marks[n-1] = now
	} else {
		t.marks = append(thinned(t.marks), now)
	}
	for len(t.marks) > 1 && t.marks[1].index <= has {
		t.marks = slices.Delete(t.marks, 0, 1)
	}
	if t.marks[0].index > has {
		return now, nil
	}
	return now, new(t.marks[0])
}

// thinned makes room for a mark. It keeps the first one.
func thinned(marks []mark) []mark {
	if len(marks) < maxMarks {
		return marks
	}
	for i := range maxMarks / 2 {
		marks[i] = marks[2*i]
	}
	return marks[:maxMarks/2]
}

// reachBack adds a mark before the first one, at most at the entry has. Its totals may wrap around; only differences count.
func (t *trail) reachBack(read func(index uint64) ([]byte, error), has uint64) {
	t.mu.Lock()
	first, term := t.marks[0], t.term
	t.mu.Unlock()
	m := first
	for ; m.index > has && first.index-m.index < lagEntries && first.bytes-m.bytes < lagBytes; m.index-- {
		e, err := openEntry(read, m.index)
		if err != nil {
			break
		}
		if m.messages, m.bytes = m.messages-e.messages, m.bytes-e.bytes; e.stamp != 0 {
			m.at = time.Unix(0, e.stamp)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == term && t.marks[0].index == first.index && m.index < first.index {
		t.marks = slices.Insert(thinned(t.marks), 0, m)
	}
}
