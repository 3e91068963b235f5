package store

import (
	"cmp"
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// Forecast tells a leader below [LevelRoom] when a command needs that level. It counts the batches
// that are in the log and not applied yet. The zero value is ready for a new term.
//
// Forecast is frozen. It serves realms that come from release 0.2.0, and later corrections get no forecast.
type Forecast struct {
	coming  map[uint64]volume // by store; for look-ups only
	defined map[uint64]volume // limits of the stores with retention, by definitions that are on their way
	defines int               // how many such definitions there are
	rewinds map[uint64]int    // that are on their way, by durable; for look-ups only
}

// Propose notes a command that enters the log; body continues it. If level 0 might give up messages
// for the command, Propose returns what needs the level. Otherwise it returns "".
func (f *Forecast) Propose(m *Machine, command, body []byte) (needs string) {
	dropped := m.droppedKeys
	if len(command) > 0 && command[0] == kindDefine {
		dropped = cmp.Or(f.define(m, command), dropped)
	}
	needs = cmp.Or(f.replay(m, command), deletionOfKeys(dropped))
	eachPost(command, body, func(store uint64, v volume) {
		if f.coming == nil {
			f.coming = map[uint64]volume{}
		}
		v = f.coming[store].plus(v)
		f.coming[store] = v
		s := m.store(store)
		if s == nil {
			s = &storeState{id: store} // a definition on its way may create it
		}
		all, v := m.retained(s), v.plus(s.held())
		if all != nil && ends(all.rules) && !v.within(s.limits()) || !v.within(f.defined[store]) {
			needs = fmt.Sprintf("the exact check for room in the full store %q", s.spec.name)
		}
	})
	return needs
}

// replay notes a command that concerns a replay. If [LevelRewind] changes its effect, replay returns
// what needs the level.
func (f *Forecast) replay(m *Machine, command []byte) (needs string) {
	if len(command) == 0 || command[0] != kindRewind && command[0] != kindCreateDurableFrom && command[0] != kindPurge {
		return ""
	}
	switch decoded, _ := decodeProto(command); c := decoded.(type) {
	case *statepb.Rewind:
		if f.rewinds == nil {
			f.rewinds = map[uint64]int{}
		}
		f.rewinds[c.Durable]++
		if d := m.byID[c.Durable]; d != nil && !d.keyed() && m.retained(d.store) != nil && (ends(d.rules) || d.replaying() || f.rewinds[d.id] > 1) {
			return fmt.Sprintf("the complete replay of durable %q", d.name)
		}
	case *statepb.CreateDurableFrom:
		s := m.store(c.Create.GetStore())
		if c.Start != nil && s != nil && m.retained(s) != nil && ends(m.rules.templates[templateOf{s.id, c.Create.GetTemplate()}]) {
			return fmt.Sprintf("the complete replay of durable %q", c.Create.GetName())
		}
	case *statepb.Purge:
		if d := m.byID[c.Durable]; d != nil && (d.replaying() || f.rewinds[d.id] > 0) {
			return fmt.Sprintf("a purge of durable %q during its replay", d.name)
		}
	}
	return ""
}

// deletionOfKeys returns what needs [LevelNewKeys] after the deletion of a keyed durable, or "" without a name.
func deletionOfKeys(name string) string {
	if name == "" {
		return ""
	}
	return fmt.Sprintf("the deletion of the keys of durable %q", name)
}

// define notes the limits of a Define. The lowest ones count until all definitions are applied. It returns the
// name of a keyed durable that the command replaces, or "".
func (f *Forecast) define(m *Machine, command []byte) (replaced string) {
	f.defines++
	decoded, _ := decodeProto(command)
	c, _ := decoded.(*statepb.Define)
	set, err := decodeRules(c.GetRules())
	if err != nil {
		return ""
	}
	retains := map[uint64]bool{}
	for _, s := range set.Stores {
		retains[s.Store] = ends(s.All)
	}
	if f.defined == nil {
		f.defined = map[uint64]volume{}
	}
	lower := func(a, b uint64) uint64 { return min(a-1, b-1) + 1 } // 0 is no limit
	for _, s := range c.GetDeploy().GetStores() {
		if v := f.defined[s.Id]; retains[s.Id] {
			f.defined[s.Id] = volume{lower(v.messages, s.MessageLimit), lower(v.bytes, s.ByteLimit)}
		}
		if have := m.store(s.Id); have != nil && have.newest() != 0 {
			for _, w := range s.Durables {
				if d := have.heir(w.Name); d != nil && d.keyed() && d.id != w.Id {
					replaced = d.name
				}
			}
		}
	}
	return replaced
}

// Applied notes the result of a command. If it refuses a transaction for which the level would find
// room, or if the calendars need the level, Applied returns what needs it. Otherwise it returns "".
func (f *Forecast) Applied(m *Machine, command []byte, r Result) (needs string) {
	if f.defines > 0 && len(command) > 0 && command[0] == kindDefine {
		if f.defines--; f.defines == 0 {
			f.defined = nil
		}
	}
	if len(f.rewinds) > 0 && len(command) > 0 && command[0] == kindRewind {
		decoded, _ := decodeProto(command)
		c, _ := decoded.(*statepb.Rewind)
		if f.rewinds[c.GetDurable()]--; f.rewinds[c.GetDurable()] <= 0 {
			delete(f.rewinds, c.GetDurable())
		}
	}
	eachPost(command, nil, func(store uint64, v volume) {
		if left := f.coming[store].minus(v); left != (volume{}) {
			f.coming[store] = left
		} else {
			delete(f.coming, store)
		}
	})
	if m.alarms.strained {
		m.alarms.strained = false
		return "a large number of messages with a time to live or a delay"
	}
	if r.Code != StoreFull || command[0] != kindTransact {
		return deletionOfKeys(m.droppedKeys)
	}
	t, _ := decodeTransact(command)
	t.session = r.Session
	if _, why := m.planRoom(&t); why != "" {
		return ""
	}
	return "a transaction that frees the room that it takes in a full store"
}

// eachPost yields the most that each batch of a command can add to its store. The batches are in
// body, unless that is empty.
func eachPost(command, body []byte, yield func(store uint64, v volume)) {
	p, ok := decodePublish(command)
	if !ok {
		return
	}
	post := func(store uint64, batch []byte) {
		if h, err := message.ParseHeader(batch); err == nil && h.Count > 0 {
			n := uint64(h.Count)
			yield(store, volume{n, n * share(uint64(len(batch)), n)})
		}
	}
	switch command[0] {
	case kindPublish, kindPublishControl, kindPublishWanted:
		if len(body) == 0 {
			body = p.batch
		}
		post(p.store, body)
	case kindTransact:
		head, rest, ok := splitTransact(command)
		if !ok {
			return
		}
		if len(body) == 0 {
			body = rest
		}
		for _, x := range head.Posts {
			n := min(len(body), int(x.Bytes))
			post(x.Store, body[:n])
			body = body[n:]
		}
	}
}
