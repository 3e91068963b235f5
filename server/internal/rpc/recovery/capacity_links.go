package recovery

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store/statefile"
)

// A full durable discards a recovered message that a link brings (store/belated.go), and no later run can bring it again.
//
// So the message needs capacity in each discarding durable downstream, also behind hubs. The backlogs of the links take capacity first.
// The poller reads a backlog before it reads the next store. So a message that a link forwards meanwhile may count twice, but it always counts.
// For example, a durable of hq has room for 3, and 1 message waits in oslo. Of the 5 that rio has lost, 2 cross, and 3 wait for a later run.

// linkCapacity is a snapshot of the limits and backlogs along the links of a store. The zero value has no limit.
type linkCapacity struct {
	Limits           []downstreamLimit        `json:"Rooms"`
	InFlight         backlogs                 `json:"Coming"` // to the store itself
	Progress         []destinationProgress    `json:"Kept"`
	DeadLetterStores map[string]*linkCapacity `json:"Letters"` // of the stores that get its expired messages, and have links

	paths     []linkPath
	poller    *capacityPoller
	contested map[string]bool           // see capacityPoller.inFlightTo
	matchers  map[string][]limitMatcher // by outlet
}

// backlogs sums the messages in flight to a store, by the last store before it.
type backlogs map[string]amount

// of returns what a durable may get of them. A hub sends nothing back.
func (b backlogs) of(durable string) (sum amount) {
	for from, some := range b {
		if durable != statefile.OutletPrefix+from {
			sum = sum.plus(some)
		}
	}
	return sum
}

// limitMatcher says which messages of an outlet count against a limit.
type limitMatcher struct {
	limit    int
	matchers []*message.Matcher // of the links behind the first, and of the durable
}

// limitsFor returns the limits that a message counts against, by outlet. They are indexes into Limits.
func (l *linkCapacity) limitsFor(b message.Batch, i int, durables []string) (limits map[string][]int) {
	for _, name := range durables {
		for _, g := range l.matchers[name] {
			if slices.ContainsFunc(g.matchers, func(m *message.Matcher) bool { return !m.All() && !m.Match(b, i) }) {
				continue
			}
			if values := l.Limits[g.limit].LastValue; values != nil && len(values.keyOf(b, i)) == 0 {
				continue
			}
			if limits == nil {
				limits = map[string][]int{}
			}
			limits[name] = append(limits[name], g.limit)
		}
	}
	return limits
}

// pollLinks asks the leaders of all stores that links connect with one. Without downstream, it only sums the messages in flight to that store.
func (p *capacityPoller) pollLinks(ctx context.Context, from string, downstream bool) *linkCapacity {
	l := p.pollPaths(ctx, from, downstream)
	c, _ := p.view.StoreNamed(from)
	if c == nil || !slices.ContainsFunc(c.Stores, func(st catalog.StoreView) bool { return st.Name != from && len(st.Outgoing)+len(st.Incoming) > 0 }) {
		return l
	}
	l.DeadLetterStores = map[string]*linkCapacity{}
	own := *p // its polls must not clear the stores that are unknown to l
	own.unknown = map[string]bool{}
	for _, name := range own.queryStores(ctx, []string{from})[from].DeadLetterStores {
		l.DeadLetterStores[name] = own.pollPaths(ctx, name, true)
	}
	return l
}

// pollPaths is pollLinks without the links of the dead-letter stores.
func (p *capacityPoller) pollPaths(ctx context.Context, from string, downstream bool) *linkCapacity {
	v := p.view
	clear(p.unknown)
	var paths []linkPath
	if downstream {
		paths = pathsFrom(v, from)
	}
	var ends []string
	for _, path := range paths {
		ends = append(ends, path.end())
	}
	if _, st := v.StoreNamed(from); st != nil && len(st.Incoming) > 0 {
		ends = append(ends, from)
	}
	stores := p.queryStores(ctx, ends)
	bounded := slices.DeleteFunc(ends, func(name string) bool { return len(stores[name].Limits)+len(stores[name].Refusing) == 0 })
	inFlight, contested := p.inFlightTo(ctx, from, bounded)
	maps.Copy(stores, p.queryStores(ctx, bounded))

	l := &linkCapacity{
		InFlight:  inFlight[from],
		contested: contested, paths: paths, poller: p, matchers: map[string][]limitMatcher{},
	}
	for _, path := range paths {
		limits := stores[path.end()].Limits
		if _, st := v.StoreNamed(path.end()); len(limits) == 0 && p.unknown[path.end()] && mayDiscard(v, st) {
			limits = []durableLimit{{}}
		}
		if path.mayDrop(v) {
			limits = slices.Concat(limits, stores[path.end()].Refusing)
		}
		l.add(v, path, limits, inFlight[path.end()], stores[path.end()].InFlightDeadLetters)
	}
	return l
}

// add adds the limits of the store at the end of a path.
func (l *linkCapacity) add(v *catalog.View, path linkPath, limits []durableLimit, inFlight backlogs, deadLetters amount) {
	var relays []*message.Matcher
	for i := 2; i < len(path); i++ {
		relays = append(relays, matcherOrAll(v.Pair(path[i-1], path[i]).Matcher))
	}
	outlet, back := statefile.OutletPrefix+path[1], statefile.OutletPrefix+path[len(path)-2]
	for _, limit := range limits {
		if limit.Durable == back {
			continue
		}
		target := storeLabel
		if limit.Durable != "" {
			target = targetLabel(limit.Durable, false)
		}
		matchers := append(slices.Clone(relays), matcherOrAll(limit.Matcher))
		l.matchers[outlet] = append(l.matchers[outlet], limitMatcher{len(l.Limits), matchers})
		downstream := downstreamLimit{
			Label: qualifiedLabel(target, path.end()), Path: path, Refuses: limit.Refuses,
			Free: limit.Free, InFlight: inFlight.of(limit.Durable).plus(deadLetters),
		}
		downstream.WhyUnknown = l.poller.whyUnknown(downstream)
		if limit.Keyed {
			downstream.LastValue = &lastValueDurable{path, limit.Durable, limit.Field}
			downstream.Contested = l.contested[path.end()]
		}
		l.Limits = append(l.Limits, downstream)
	}
}

// matcherOrAll takes a matcher of a later release for one that matches all messages.
func matcherOrAll(text string) *message.Matcher {
	m, err := message.ParseStoredMatcher(text)
	if err != nil {
		return nil
	}
	return m
}

// inFlightTo sums the backlogs on the paths to some stores. It asks the farthest sources first.
// A source that does not answer holds up no recovery: its messages come later, as those of a publisher do.
// contested has those stores for which recovered messages wait elsewhere than in from.
func (p *capacityPoller) inFlightTo(ctx context.Context, from string, stores []string) (inFlight map[string]backlogs, contested map[string]bool) {
	byLength, inFlight, contested := map[int][]linkPath{}, map[string]backlogs{}, map[string]bool{}
	for _, name := range stores {
		inFlight[name] = backlogs{}
		for _, path := range pathsTo(p.view, name) {
			byLength[len(path)] = append(byLength[len(path)], path)
		}
	}
	for _, length := range slices.Backward(slices.Sorted(maps.Keys(byLength))) {
		var sources []string
		for _, path := range byLength[length] {
			sources = addSorted(sources, path[0])
		}
		answers := p.queryStores(ctx, sources)
		for _, path := range byLength[length] {
			to, last := inFlight[path.end()], path[len(path)-2]
			to[last] = to[last].plus(answers[path[0]].Backlogs[path[1]]).plus(answers[path[0]].InFlightDeadLetters)
			if path[0] != from && slices.Contains(answers[path[0]].RecoveredBacklogs, path[1]) {
				contested[path.end()] = true
			}
		}
	}
	return inFlight, contested
}

// whyUnknown says why the leader cannot know the free capacity at the end of a path, and what the operator can do. It may return "".
func (p *capacityPoller) whyUnknown(limit downstreamLimit) string {
	path, limited := limit.Path, limit.Free != amount{math.MaxUint64, math.MaxUint64}
	for i, name := range path {
		if p.unknown[name] {
			return fmt.Sprintf("no leader of store %s says how much room is left; see perdure status", name)
		}
		if limited && !limit.Refuses && i > 0 && p.view.Pair(path[i-1], name).Paused {
			return fmt.Sprintf("link %s is paused, and store %s may fill meanwhile; resume the link", p.view.Pair(path[i-1], name).Link, path.end())
		}
	}
	return ""
}

// mayDiscard reports whether the definition of a store lets it discard or replace a message for one that a link brings.
// Through the templates of an endpoint, programs make durables with rules of their own.
func mayDiscard(v *catalog.View, st *catalog.StoreView) bool {
	discards := func(kind realm.Kind, r realm.Rules) bool {
		return kind == realm.LastValue || (r.MessageLimit > 0 || r.ByteLimit > 0) && !r.DiscardRefuse
	}
	r := st.Retention
	return r.Messages > 0 || r.Bytes > 0 || r.Any() && (st.MessageLimit > 0 || st.ByteLimit > 0) ||
		slices.ContainsFunc(st.Durables, func(d catalog.DurableView) bool { return discards(d.Kind, d.Rules) }) ||
		slices.ContainsFunc(st.Templates, func(t realm.Template) bool { return discards(t.Kind, t.Rules) || len(t.OwnRules) > 0 }) ||
		slices.ContainsFunc(st.Endpoints, func(name string) bool { return len(v.Endpoints[name].Templates) > 0 }) ||
		slices.ContainsFunc(st.Outgoing, func(p *catalog.PairView) bool { return p.Relay && (p.MessageLimit > 0 || p.ByteLimit > 0) })
}
