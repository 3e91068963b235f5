package recovery

import (
	"context"
	"slices"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// A store behind a link may have kept a lost message. It knows only the last number of each series, so it cannot recognize
// a copy that comes late (see store.Store.SeriesOfCopy).
//
// So no wait makes such a message late. It needs no room in a store that will skip it. If its link must still wait, then its other
// targets and all later messages wait too. For example, rio has lost 1 and 2, and hq does not answer. Both wait, also for
// the durables of rio. A later run sends them in their series, and hq skips those that it has kept.
// At a hub, the live messages of a relayed series can still overtake a lost one.

// keptBehind says which messages have reached the store at the end of a trail.
type keptBehind struct {
	Trail  trail                 `json:"Trail"`
	Silent bool                  `json:"Silent"`
	Last   map[uint64]message.ID `json:"Last"` // by the series at the start of the trail
}

func (k keptBehind) has(c candidate) bool { return c.Number <= k.Last[c.Series] }

// findKept asks the stores behind the links for the last numbers in the series of some messages.
func (l *linkRooms) findKept(ctx context.Context, messages []store.LostMessage) {
	q := roomsQuestion{Trails: map[string]trail{}}
	for _, m := range messages {
		if m.Series != 0 && slices.ContainsFunc(m.Durables, statefile.IsOutlet) && !slices.Contains(q.Series, m.Series) {
			q.Series = append(q.Series, m.Series)
		}
	}
	l.Kept = nil
	if len(q.Series) == 0 {
		return
	}
	for _, r := range l.trails {
		q.Stores, q.Trails[r.end()] = append(q.Stores, r.end()), r[:len(r)-1]
	}
	answers := l.poll.put(ctx, q)
	for _, r := range l.trails {
		if a, ok := answers[r.end()]; !ok || len(a.Last) > 0 {
			l.Kept = append(l.Kept, keptBehind{r, !ok, a.Last})
		}
	}
}

// roomsReached returns the rooms that a message needs behind an outlet, without those of the stores that will skip it.
func (t *triage) roomsReached(c candidate, outlet string) []int {
	rooms := slices.Clone(c.onward.Rooms[outlet])
	for _, k := range t.links.Kept {
		if k.has(c) && t.st.InOrder(c.LostMessage) {
			rooms = slices.DeleteFunc(rooms, func(at int) bool { return slices.Contains(t.links.Rooms[at].Trail, k.Trail.end()) })
		}
	}
	return rooms
}

// keepOrder lets all targets wait, from the first message on that would come late to a store which may have kept it.
func (t *triage) keepOrder(c candidate, v *verdict) {
	allWait := !t.keepsDebts() && v.waits()
	for _, k := range t.links.Kept {
		if t.full[linkOrder] || t.full[wholeStore] || !k.Silent && !k.has(c) {
			continue
		}
		outlet := statefile.OutletPrefix + k.Trail[1]
		waits := func(p pairing) bool {
			forRoom := p.why == whyFull && !p.valueConflict // a newer value stays, so the line would never move
			return p.present == outlet && (forRoom || p.why == "" && allWait)
		}
		if slices.ContainsFunc(v.targets, waits) && t.st.InOrder(c.LostMessage) {
			t.full[linkOrder] = true
			t.patient = !v.has(whyMissing) && !slices.ContainsFunc(v.targets, func(p pairing) bool { return p.why == whyFull && !p.refuses })
			t.advise("store %s may have kept a waiting message of store %s, and would get it twice out of order; "+
				"so its other targets and all later messages wait with it; to serve them now, give the link up for good with %s",
				k.Trail.end(), t.st.Name(), t.givingUp(k.Trail[1]))
		}
	}
	for i := range v.targets {
		if p := &v.targets[i]; p.why == "" && t.full[linkOrder] {
			p.why, p.refuses, p.behind = whyFull, t.patient, linkOrder
		}
	}
}
