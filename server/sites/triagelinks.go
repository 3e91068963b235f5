package sites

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

// A link passes a recovered message on as it does any other, so it could push out a newer one at the destination. No log covers both stores.
//
// So the message needs room in each discarding durable that it reaches, also behind hubs, beside the backlogs of the links that lead there.
// The look at a backlog comes before the look at the next store. So a message that crosses meanwhile may count twice, but it always counts.
// For example, a durable of hq has room for 3, and 1 message waits in oslo. Of the 5 that rio has lost, 2 cross, and 3 wait for a later run.

// linkRooms is a look along the links of a store. The zero value has no limit.
type linkRooms struct {
	Rooms  []onwardRoom
	Coming amount // to the store itself

	gates map[string][]roomGate // by outlet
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
			if rooms == nil {
				rooms = map[string][]int{}
			}
			rooms[name] = append(rooms[name], g.room)
		}
	}
	return rooms
}

// trailsFrom returns the trails that begin at a store.
func trailsFrom(v *catalog.View, from string) []trail {
	trails, seen := []trail{{from}}, map[string]bool{from: true}
	for n := 0; n < len(trails); n++ {
		_, st := v.StoreNamed(trails[n].end())
		for i := 0; st != nil && i < len(st.Outgoing); i++ {
			if pair := st.Outgoing[i]; !seen[pair.To.Store] && (n == 0 || pair.Relay) {
				seen[pair.To.Store] = true
				trails = append(trails, append(slices.Clone(trails[n]), pair.To.Store))
			}
		}
	}
	return trails[1:]
}

func (r trail) end() string { return r[len(r)-1] }

// lookAlongLinks asks the leaders of the stores that links connect with one. Without onward, it only finds what is coming to that store.
func (s *Sites) lookAlongLinks(ctx context.Context, v *catalog.View, from string, onward bool) *linkRooms {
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
	poll := roomPoll{Sites: s, view: v, silent: map[uint64]bool{}, unknown: map[string]bool{}}
	maps.Copy(poll.silent, s.Peers.Down())
	stores := poll.ask(ctx, ends)
	bounded := slices.DeleteFunc(ends, func(name string) bool { return len(stores[name].Limits) == 0 })
	coming := poll.comingTo(ctx, bounded)
	maps.Copy(stores, poll.ask(ctx, bounded))

	l := &linkRooms{Coming: coming[from], gates: map[string][]roomGate{}}
	for _, r := range trails {
		limits := stores[r.end()].Limits
		if _, st := v.StoreNamed(r.end()); len(limits) == 0 && poll.unknown[r.end()] && mayDiscard(st) {
			limits = []roomAtLimit{{}}
		}
		l.add(v, r, limits, coming[r.end()], poll.doubt(r))
	}
	return l
}

// add adds the rooms at the end of a trail. With a doubt, they take nothing.
func (l *linkRooms) add(v *catalog.View, r trail, limits []roomAtLimit, coming amount, doubt string) {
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
		l.Rooms = append(l.Rooms, onwardRoom{Name: ofStore(target, r.end()), Left: limit.Left, Coming: coming, Doubt: doubt})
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
func (p *roomPoll) comingTo(ctx context.Context, stores []string) map[string]amount {
	byLength, coming := map[int][]trail{}, map[string]amount{}
	for _, name := range stores {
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
			coming[r.end()] = coming[r.end()].plus(answers[r[0]].Backlogs[r[1]])
		}
	}
	return coming
}

// doubt says why nobody knows the room that a message would find at the end of a trail, and what to do. It may return "".
func (p *roomPoll) doubt(r trail) string {
	for i, name := range r {
		if p.unknown[name] {
			return fmt.Sprintf("no leader of store %s says how much room is left; see perdure status, and upgrade servers of release 0.4.0", name)
		}
		if i > 0 && p.view.Pair(r[i-1], name).Paused {
			return fmt.Sprintf("link %s is paused, and store %s may fill meanwhile; resume the link", p.view.Pair(r[i-1], name).Link, r.end())
		}
	}
	return ""
}

// mayDiscard reports whether the definition of a store allows a limit at which it discards what a link brings.
func mayDiscard(st *catalog.StoreView) bool {
	discards := func(r realm.Rules) bool { return (r.MessageLimit > 0 || r.ByteLimit > 0) && !r.DiscardRefuse }
	r := st.Retention
	return r.Messages > 0 || r.Bytes > 0 || r.Any() && (st.MessageLimit > 0 || st.ByteLimit > 0) ||
		slices.ContainsFunc(st.Durables, func(d catalog.DurableView) bool { return discards(d.Rules) }) ||
		slices.ContainsFunc(st.Templates, func(t realm.Template) bool { return discards(t.Rules) || len(t.OwnRules) > 0 }) ||
		slices.ContainsFunc(st.Outgoing, func(p *catalog.PairView) bool { return p.Relay && (p.MessageLimit > 0 || p.ByteLimit > 0) })
}

// fitLink judges the room behind an outlet.
func (t *triage) fitLink(c candidate, p pairing) pairing {
	var rooms []onwardRoom
	for _, at := range c.onward.Rooms[p.former] {
		rooms = append(rooms, t.links.Rooms[at])
		p.alone = p.alone || t.links.Rooms[at].Left.Bytes != math.MaxUint64
	}
	return t.fitOnward(p, "the stores behind "+inWords(p.present, false), rooms, c.onward.Bytes)
}
