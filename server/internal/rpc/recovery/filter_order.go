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

// destinationProgress says which messages have reached the store at the end of a path.
type destinationProgress struct {
	Path        linkPath              `json:"Trail"`
	Unreachable bool                  `json:"Silent"`
	Last        map[uint64]message.ID `json:"Last"` // by the series at the start of the path
}

func (k destinationProgress) has(c candidate) bool { return c.Number <= k.Last[c.Series] }

// pollProgress asks the stores behind the links for the last numbers in the series of some messages.
func (l *linkCapacity) pollProgress(ctx context.Context, messages []store.LostMessage) {
	q := capacityRequest{Paths: map[string]linkPath{}}
	for _, m := range messages {
		if m.Series != 0 && slices.ContainsFunc(m.Durables, statefile.IsOutlet) && !slices.Contains(q.Series, m.Series) {
			q.Series = append(q.Series, m.Series)
		}
	}
	l.Progress = nil
	if len(q.Series) == 0 {
		return
	}
	for _, path := range l.paths {
		q.Stores, q.Paths[path.end()] = append(q.Stores, path.end()), path[:len(path)-1]
	}
	answers := l.poller.query(ctx, q)
	for _, path := range l.paths {
		if a, ok := answers[path.end()]; !ok || len(a.Last) > 0 {
			l.Progress = append(l.Progress, destinationProgress{path, !ok, a.Last})
		}
	}
}

// limitsReached returns the limits that a message meets downstream of an outlet, without those of the stores that will skip it.
func (t *targetFilter) limitsReached(c candidate, outlet string) []int {
	limits := slices.Clone(c.downstream.Limits[outlet])
	for _, k := range t.links.Progress {
		if k.has(c) && t.st.InOrder(c.LostMessage) {
			limits = slices.DeleteFunc(limits, func(at int) bool { return slices.Contains(t.links.Limits[at].Path, k.Path.end()) })
		}
	}
	return limits
}

// keepOrder lets all targets wait, from the first message on that would come late to a store which may have kept it.
func (t *targetFilter) keepOrder(c candidate, v *decision) {
	for _, k := range t.links.Progress {
		if t.full[linkOrderLabel] || t.full[storeLabel] || !k.Unreachable && !k.has(c) {
			continue
		}
		outlet := statefile.OutletPrefix + k.Path[1]
		waits := func(p targetDecision) bool {
			forCapacity := p.why == whyFull && !p.valueConflict // a newer value stays, so the wait would never end
			return p.name == outlet && forCapacity
		}
		if slices.ContainsFunc(v.targets, waits) && t.st.InOrder(c.LostMessage) {
			t.full[linkOrderLabel] = true
			t.orderBackPressure = !v.has(whyMissing) && !slices.ContainsFunc(v.targets, func(p targetDecision) bool { return p.why == whyFull && !p.refuses })
			t.advise("store %s may have kept a waiting message of store %s, and would get it twice out of order; "+
				"so its other targets and all later messages wait with it; to serve them now, give the link up for good with %s",
				k.Path.end(), t.st.Name(), t.withoutOption(k.Path[1]))
		}
	}
	for i := range v.targets {
		if p := &v.targets[i]; p.why == "" && t.full[linkOrderLabel] {
			p.why, p.refuses, p.blockedBy = whyFull, t.orderBackPressure, linkOrderLabel
		}
	}
}
