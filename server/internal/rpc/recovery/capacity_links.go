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
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// A full durable discards a recovered message that a link brings (store/belated.go), and no later run can bring it again.
//
// So the message needs room in each discarding durable that it reaches, also behind hubs, beside the backlogs of the links that lead there.
// The look at a backlog comes before the look at the next store. So a message that crosses meanwhile may count twice, but it always counts.
// For example, a durable of hq has room for 3, and 1 message waits in oslo. Of the 5 that rio has lost, 2 cross, and 3 wait for a later run.

// linkRooms is a look along the links of a store. The zero value has no limit.
type linkRooms struct {
	Rooms   []onwardRoom          `json:"Rooms"`
	Coming  backlogs              `json:"Coming"` // to the store itself
	Kept    []keptBehind          `json:"Kept"`
	Low     map[string]string     `json:"Low"`     // by outlet: a store behind it that may be below store.LevelBelated
	Letters map[string]*linkRooms `json:"Letters"` // of the stores that get its expired messages, and have links

	trails []trail
	poll   *roomPoll
	rivals map[string]bool       // see roomPoll.comingTo
	gates  map[string][]roomGate // by outlet
}

// backlogs has what is on its way to a store, by the last store before it.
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

// roomGate says which messages of an outlet need a room.
type roomGate struct {
	room     int
	matchers []*message.Matcher // of the links behind the first, and of the durable
}

// needs returns the positions of the rooms that a message needs, by outlet.
func (l *linkRooms) needs(b message.Batch, i int, durables []string) (rooms map[string][]int) {
	for _, name := range durables {
		for _, g := range l.gates[name] {
			if slices.ContainsFunc(g.matchers, func(m *message.Matcher) bool { return !m.All() && !m.Match(b, i) }) {
				continue
			}
			if values := l.Rooms[g.room].Values; values != nil && len(values.keyOf(b, i)) == 0 {
				continue
			}
			if rooms == nil {
				rooms = map[string][]int{}
			}
			rooms[name] = append(rooms[name], g.room)
		}
	}
	return rooms
}

// lookAlongLinks asks the leaders of the stores that links connect with one. Without onward, it only finds what is coming to that store.
func (p *roomPoll) lookAlongLinks(ctx context.Context, from string, onward bool) *linkRooms {
	l := p.lookFrom(ctx, from, onward)
	c, _ := p.view.StoreNamed(from)
	if c == nil || !slices.ContainsFunc(c.Stores, func(st catalog.StoreView) bool { return st.Name != from && len(st.Outgoing)+len(st.Incoming) > 0 }) {
		return l
	}
	l.Letters = map[string]*linkRooms{}
	own := *p // its looks must not clear the stores that are unknown to l
	own.unknown = map[string]bool{}
	for _, name := range own.ask(ctx, []string{from})[from].Letters {
		l.Letters[name] = own.lookFrom(ctx, name, true)
	}
	return l
}

// lookFrom is lookAlongLinks without the ways of dead letters.
func (p *roomPoll) lookFrom(ctx context.Context, from string, onward bool) *linkRooms {
	v := p.view
	clear(p.unknown)
	var trails []trail
	if onward {
		trails = trailsFrom(v, from)
	}
	var ends []string
	for _, r := range trails {
		ends = append(ends, r.end())
	}
	if _, st := v.StoreNamed(from); st != nil && len(st.Incoming) > 0 {
		ends = append(ends, from)
	}
	stores := p.ask(ctx, ends)
	bounded := slices.DeleteFunc(ends, func(name string) bool { return len(stores[name].Limits)+len(stores[name].Refusing) == 0 })
	coming, rivals := p.comingTo(ctx, from, bounded)
	maps.Copy(stores, p.ask(ctx, bounded))

	l := &linkRooms{Coming: coming[from], Low: map[string]string{}, rivals: rivals, trails: trails, poll: p, gates: map[string][]roomGate{}}
	for _, r := range trails {
		if a, ok := stores[r.end()]; a.Level < store.LevelBelated && (ok || store.Level(v.Level) < store.LevelBelated) {
			l.Low[statefile.OutletPrefix+r[1]] = r.end()
		}
		limits := stores[r.end()].Limits
		if _, st := v.StoreNamed(r.end()); len(limits) == 0 && p.unknown[r.end()] && mayDiscard(v, st) {
			limits = []roomAtLimit{{}}
		}
		if r.mayDrop(v) {
			limits = slices.Concat(limits, stores[r.end()].Refusing)
		}
		l.add(v, r, limits, coming[r.end()], stores[r.end()].Dying)
	}
	return l
}

// add adds the rooms at the end of a trail.
func (l *linkRooms) add(v *catalog.View, r trail, limits []roomAtLimit, coming backlogs, dying amount) {
	var relays []*message.Matcher
	for i := 2; i < len(r); i++ {
		relays = append(relays, matcherOrAll(v.Pair(r[i-1], r[i]).Matcher))
	}
	outlet, back := statefile.OutletPrefix+r[1], statefile.OutletPrefix+r[len(r)-2]
	for _, limit := range limits {
		if limit.Durable == back {
			continue
		}
		target := wholeStore
		if limit.Durable != "" {
			target = inWords(limit.Durable, false)
		}
		matchers := append(slices.Clone(relays), matcherOrAll(limit.Matcher))
		l.gates[outlet] = append(l.gates[outlet], roomGate{len(l.Rooms), matchers})
		room := onwardRoom{Name: ofStore(target, r.end()), Left: limit.Left, Coming: coming.of(limit.Durable).plus(dying), Trail: r, Refuses: limit.Refuses}
		room.Doubt = l.poll.doubt(room)
		if limit.Keyed {
			room.Values = &valuesBehind{r, limit.Durable, limit.Field}
			room.Contested = l.rivals[r.end()]
		}
		l.Rooms = append(l.Rooms, room)
	}
}

// matcherOrAll takes a matcher of a later release for one that matches all messages.
func matcherOrAll(text string) *message.Matcher {
	m, err := message.ParseMatcher(text)
	if err != nil {
		return nil
	}
	return m
}

// comingTo sums the backlogs on the trails to some stores. It asks the farthest sources first.
// A source that does not answer holds up no recovery: its messages come later, as those of a publisher do.
// rivals has those stores for which recovered messages wait elsewhere than in from.
func (p *roomPoll) comingTo(ctx context.Context, from string, stores []string) (coming map[string]backlogs, rivals map[string]bool) {
	byLength, coming, rivals := map[int][]trail{}, map[string]backlogs{}, map[string]bool{}
	for _, name := range stores {
		coming[name] = backlogs{}
		for _, r := range trailsTo(p.view, name) {
			byLength[len(r)] = append(byLength[len(r)], r)
		}
	}
	for _, length := range slices.Backward(slices.Sorted(maps.Keys(byLength))) {
		var sources []string
		for _, r := range byLength[length] {
			sources = withNames(sources, r[0])
		}
		answers := p.ask(ctx, sources)
		for _, r := range byLength[length] {
			to, last := coming[r.end()], r[len(r)-2]
			to[last] = to[last].plus(answers[r[0]].Backlogs[r[1]]).plus(answers[r[0]].Dying)
			if r[0] != from && slices.Contains(answers[r[0]].Belated, r[1]) {
				rivals[r.end()] = true
			}
		}
	}
	return coming, rivals
}

// doubt says why the leader cannot know the room at the end of a trail, and what the operator can do. It may return "".
func (p *roomPoll) doubt(room onwardRoom) string {
	r, limited := room.Trail, room.Left != amount{math.MaxUint64, math.MaxUint64}
	for i, name := range r {
		if p.unknown[name] {
			return fmt.Sprintf("no leader of store %s says how much room is left; see perdure status, and upgrade servers of release 0.4.0", name)
		}
		if limited && !room.Refuses && i > 0 && p.view.Pair(r[i-1], name).Paused {
			return fmt.Sprintf("link %s is paused, and store %s may fill meanwhile; resume the link", p.view.Pair(r[i-1], name).Link, r.end())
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
