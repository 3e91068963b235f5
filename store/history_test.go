package store

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// historian runs random programs of all features on two machines, and compares both with a
// chronicle. One machine is loaded from its pages now and then, so it has all that is computed
// and not saved for another time.
type historian struct {
	t        testing.TB
	rnd      *rand.Rand
	c        *chronicle
	a, b     *Machine
	pages    disk
	lead     *Machine // the leader follows its alarms
	index    uint64
	term     uint64
	now      int64
	log      map[uint64][]byte
	revision uint64
	names    int
	sessions []uint64
	busy     map[uint64]bool // sessions with a command in the entry that is being made
	sent     map[uint64]act  // the last command of each session
	said     map[uint64]Result
	choices  []int  // kinds of commands; those that this run prefers are there more often
	matcher  string // of the durable that otherwise wants everything
}

// act is a command, and what it must do. then returns the code that the command must have.
type act struct {
	command []byte
	then    func(Result) Code
}

var histories = flag.Uint64("histories", 16, "how many random programs TestHistory runs")

// TestHistory compares the machine with a much simpler model.
func TestHistory(t *testing.T) {
	for seed := range *histories {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newHistorian(t, seed)
			for step := range 250 {
				if seed%2 == 1 && step == 50 {
					h.apply(act{AppendRaise(nil, LevelRoom), func(Result) Code { h.c.level = LevelRoom; return OK }})
				}
				h.step()
			}
			h.move()
		})
	}
}

func newHistorian(t testing.TB, seed uint64) *historian {
	h := &historian{
		t: t, rnd: rand.New(rand.NewPCG(seed, 21)), a: New(), b: New(), pages: disk{}, term: 1, now: 1e15,
		c:   &chronicle{time: 1e15, term: 1, facts: map[message.ID]*fact{}, waiting: map[message.ID]int64{}, wants: map[uint64]*want{}},
		log: map[uint64][]byte{}, busy: map[uint64]bool{}, sent: map[uint64]act{}, said: map[uint64]Result{},
	}
	h.lead = h.a
	if seed%3 == 0 {
		h.c.limit = 40 + h.rnd.Uint64N(40)
	}
	for kind := range 30 {
		for range []int{0, 1, 1, 5}[h.rnd.IntN(4)] {
			h.choices = append(h.choices, kind)
		}
	}
	h.choices = append(h.choices, 0, 1, 2, 8, 28)
	if h.rnd.IntN(2) == 0 {
		h.matcher = `{"k":"c"}`
	}
	h.apply(h.define(true))
	return h
}

// apply applies one entry to both machines, and checks everything.
func (h *historian) apply(acts ...act) {
	h.t.Helper()
	h.index++
	commands, offsets := make([][]byte, len(acts)), make([]uint32, len(acts))
	for i, a := range acts {
		commands[i], offsets[i] = a.command, uint32(len(h.log[h.index]))
		h.log[h.index] = append(h.log[h.index], a.command...)
	}
	ra, err := h.a.Apply(h.index, h.term, h.now, commands, offsets, nil)
	if err != nil {
		h.t.Fatal(err)
	}
	rb, err := h.b.Apply(h.index, h.term, h.now, commands, offsets, nil)
	if err != nil || !slices.Equal(ra, rb) {
		h.t.Fatalf("entry %d: %v, results differ: %+v, %+v", h.index, err, ra, rb)
	}
	h.c.pace(h.term, h.now)
	for i, a := range acts {
		if code := a.then(ra[i]); code != ra[i].Code {
			h.t.Fatalf("entry %d: %s: %+v, want %v", h.index, Command(a.command), ra[i], code)
		}
		if ra[i].Code != StoreFull || h.c.level < LevelRoom { // from that level on, a refusal deletes nothing
			h.c.learn(h.a)
		}
		h.c.enforce()
	}
	clear(h.busy)
	for _, m := range []*Machine{h.a, h.b} {
		if err := m.Check(); err != nil {
			h.t.Fatalf("entry %d: %v after %s", h.index, err, describe(acts))
		}
		if err := h.c.compare(m); err != nil {
			h.t.Fatalf("entry %d: %v after %s", h.index, err, describe(acts))
		}
		m.Events()
	}
	if h.a.Hash() != h.b.Hash() {
		h.t.Fatalf("entry %d: hashes differ after %s", h.index, describe(acts))
	}
}

func describe(acts []act) (text string) {
	for _, a := range acts {
		text += Command(a.command) + "; "
	}
	return text
}

// step makes an entry, and then perhaps lets time pass or restarts a machine.
func (h *historian) step() {
	h.t.Helper()
	h.now += h.rnd.Int64N(50e6)
	acts := []act{h.act()}
	for h.c.limit == 0 && h.rnd.IntN(3) == 0 {
		acts = append(acts, h.act())
	}
	h.apply(acts...)
	switch h.rnd.IntN(12) {
	case 0, 1:
		h.pass(h.rnd.Int64N(20e9))
	case 2:
		h.pages.save(h.t, h.b)
		again := h.pages.load(h.t, h.index)
		if h.lead == h.b {
			h.lead = again
			h.term++
		}
		h.b = again
	case 3:
		h.term++
		h.now += h.rnd.Int64N(3e9)
		h.lead = []*Machine{h.a, h.b}[h.rnd.IntN(2)]
	case 4:
		if h.c.suspended && h.c.last > 0 && h.rnd.IntN(2) == 0 {
			h.reload()
		}
	}
}

// pass lets time pass. As a leader does, it proposes an Advance when something is due.
func (h *historian) pass(d int64) {
	h.t.Helper()
	h.apply(h.tick()) // the leader's first entry
	for end := h.now + d; ; {
		wait, ok := h.lead.Due()
		if !ok || h.now+wait > end {
			h.now = max(h.now, end)
			break
		}
		h.now += wait
		used := []uint64{}
		for _, id := range h.c.names() {
			if id&dynamicBit != 0 && id%3 == 0 {
				used = append(used, id)
			}
		}
		h.apply(act{AppendAdvance(nil, used), func(Result) Code { h.c.advance(used); return OK }})
	}
	h.apply(h.tick())
	if what := h.c.overdue(alarmStep); what != "" {
		h.t.Fatalf("entry %d: %s", h.index, what)
	}
}

func (h *historian) tick() act {
	return act{AppendTick(nil, h.sessions), func(Result) Code { return OK }}
}

// act makes a random command.
func (h *historian) act() act {
	ids := h.c.names()
	id := ids[h.rnd.IntN(len(ids))]
	at := h.c.last + 1 - message.ID(h.rnd.Uint64N(min(60, h.c.last.Counter()+1)))
	r := Range{max(1, at), max(1, at) + message.ID(h.rnd.IntN(12))}
	switch h.choices[h.rnd.IntN(len(h.choices))] {
	case 0, 1, 2, 3, 4, 5, 6, 7:
		return h.publish()
	case 8, 9, 10, 11:
		return h.transact(id, r)
	case 12, 13, 14:
		return act{AppendSettle(nil, id, []Range{r}), h.on(id, func(w *want) { h.c.take(w, r.First, r.Last, acknowledged) })}
	case 15:
		return act{AppendRelease(nil, id, []Range{r}, true), h.on(id, func(w *want) { h.fail(w, r, -1) })}
	case 16, 17:
		delay := h.rnd.Int64N(2) * h.rnd.Int64N(10e9)
		return act{AppendHold(nil, id, delay, []Range{r}), h.on(id, func(w *want) { h.fail(w, r, delay) })}
	case 18:
		return act{AppendWatermark(nil, id, r.First), h.on(id, func(*want) {})}
	case 19:
		paused := h.rnd.IntN(2) == 0
		return act{AppendPause(nil, id, paused), h.on(id, func(w *want) { w.paused = paused })}
	case 20:
		return h.purge(id, r.First)
	case 21, 22:
		return h.create()
	case 23:
		return h.remove(id)
	case 24:
		return h.define(h.rnd.IntN(3) > 0)
	case 25:
		return h.rewind(id, r.First)
	case 26, 27:
		return h.backfill()
	case 28:
		if h.c.suspended || h.rnd.IntN(2) == 0 {
			return act{AppendResume(nil), func(Result) Code { h.c.suspended = false; return OK }}
		}
		return act{AppendSuspend(nil, 0), func(Result) Code { h.c.suspended = true; return OK }}
	default:
		return h.noLocal()
	}
}

// on returns what a command does that concerns a durable.
func (h *historian) on(id uint64, do func(*want)) func(Result) Code {
	return func(Result) Code {
		w := h.c.wants[id]
		if w == nil {
			return NoSuchDurable
		}
		do(w)
		return OK
	}
}

// awake is on for commands that a suspended cluster refuses.
func (h *historian) awake(id uint64, do func(*want)) func(Result) Code {
	return func(r Result) Code {
		if h.c.suspended && h.c.wants[id] != nil {
			return Suspended
		}
		return h.on(id, do)(r)
	}
}

// fail counts failed deliveries. With a delay of -1 the messages do not wait.
func (h *historian) fail(w *want, r Range, delay int64) {
	for id := range w.pending {
		if id < r.First || id > r.Last {
			continue
		}
		w.failed[id]++
		wait := delay
		if list := w.rules.GetBackoff(); delay >= 0 && len(list) > 0 {
			wait = max(delay, list[min(int(w.failed[id]), len(list))-1])
		}
		if wait > 0 && w.held[id] == 0 {
			w.held[id] = rounded(h.c.clock + wait)
		}
	}
}

func (h *historian) purge(id uint64, last message.ID) act {
	if h.rnd.IntN(3) > 0 {
		return act{AppendPurge(nil, &statepb.Purge{Durable: id, Last: uint64(last)}), h.awake(id, func(w *want) {
			if h.c.level >= LevelRewind && w.next != 0 {
				if w.next = max(w.next, last+1); w.next > w.end {
					w.next, w.end = 0, 0
				}
			}
			h.c.take(w, 0, last, Purged)
		})}
	}
	return act{AppendPurge(nil, &statepb.Purge{Store: 1, Last: uint64(last)}), func(Result) Code {
		if h.c.suspended {
			return Suspended
		}
		for _, w := range h.c.wants {
			h.c.take(w, 0, last, Purged)
		}
		return OK
	}}
}

// batch makes messages.
func (h *historian) batch() ([]byte, []*fact) {
	var b message.Builder
	var list []*fact
	letter := func() string { return []string{"", "a", "b", "c", "d"}[h.rnd.IntN(5)] }
	for range 1 + h.rnd.IntN(8) {
		f := &fact{field: letter(), key: letter()}
		m := &message.Message{Key: f.key, Body: make([]byte, h.rnd.IntN(100))}
		if f.field != "" {
			m.SetString("k", f.field)
		}
		if h.rnd.IntN(4) == 0 {
			f.ttl = 1 + h.rnd.Int64N(30e9)
			m.TTL = time.Duration(f.ttl)
		}
		if h.rnd.IntN(4) == 0 {
			f.from = h.now + h.rnd.Int64N(15e9)
			m.DeliverAt = time.Unix(0, f.from)
		}
		if err := b.Add(m); err != nil {
			h.t.Fatal(err)
		}
		list = append(list, f)
	}
	return b.AppendTo(nil, message.Options{}), list
}

// in puts a command into a session. make gets the session, its attempt and its next sequence.
func (h *historian) in(make func(session uint64, attempt uint32, sequence uint64) act) act {
	if len(h.sessions) == 0 || h.rnd.IntN(20) == 0 {
		return act{AppendOpenSession(nil, 1, h.c.last.Epoch(), 0), func(r Result) Code {
			h.sessions = append(h.sessions, r.Session)
			return OK
		}}
	}
	id := h.sessions[h.rnd.IntN(len(h.sessions))]
	x, ok := h.a.Session(id)
	if !ok || h.busy[id] {
		return h.tick()
	}
	h.busy[id] = true
	if said, ok := h.said[id]; ok && h.rnd.IntN(8) == 0 {
		return act{h.sent[id].command, func(r Result) Code {
			if !r.Duplicate || r.First != said.First && r.Code == OK || r.Posts != said.Posts {
				h.t.Fatalf("entry %d: a repeated command is %+v, was %+v", h.index, r, said)
			}
			return said.Code
		}}
	}
	attempt := x.Attempt
	if x.Closed {
		attempt++
	}
	a := make(id, max(1, attempt), x.Last+1)
	then := a.then
	a.then = func(r Result) Code {
		if delete(h.said, id); r.Last == x.Last+1 { // it was decided
			h.sent[id], h.said[id] = a, r
		}
		return then(r)
	}
	return a
}

func (h *historian) publish() act {
	data, list := h.batch()
	return h.in(func(session uint64, attempt uint32, sequence uint64) act {
		c := AppendPublishMoreHeader(nil, 1, session, attempt, sequence)
		return act{append(c, data...), func(r Result) Code {
			switch {
			case h.c.suspended:
				return Suspended
			case r.Code == StoreFull && h.c.isFull(len(list)):
				return StoreFull
			}
			if first, wanted := h.c.publish(list, len(data), 0, session); r.First != first || r.Interested != wanted {
				h.t.Fatalf("entry %d: %+v, want first %v, interested %v", h.index, r, first, wanted)
			}
			return OK
		}}
	})
}

// isFull reports whether a store may refuse so many messages. It gives up retained messages for
// them, unless its retention never ends.
func (c *chronicle) isFull(n int) bool {
	r := &statepb.Rules{}
	if all := c.wants[allBit|1]; all != nil {
		r = all.rules
	}
	return c.limit > 0 && c.accounted(r.MessageTtl == 0 && !limits(r))+uint64(n) > c.limit
}

// transact makes a random transaction. id and r are what it may settle.
func (h *historian) transact(id uint64, r Range) act {
	t := &statepb.Transact{}
	var batches [][]byte
	var facts [][]*fact
	ids := h.c.names()
	for range h.rnd.IntN(3) {
		data, list := h.batch()
		p := &statepb.Post{Store: 1, Bytes: uint32(len(data))}
		if d := ids[h.rnd.IntN(len(ids))]; h.rnd.IntN(4) == 0 && d != allBit|1 {
			p.Durable = d
		}
		t.Posts, batches, facts = append(t.Posts, p), append(batches, data), append(facts, list)
	}
	if h.rnd.IntN(2) == 0 {
		s := &statepb.SettleIn{Durable: id, Ranges: []uint64{uint64(r.First), uint64(r.Last)}, Why: h.rnd.Uint32N(2) * (1 + uint32(Failed)), Strict: h.rnd.IntN(3) == 0}
		if h.rnd.IntN(2) == 0 {
			s.Rewinds = new(uint64)
		}
		t.Settles = append(t.Settles, s)
	}
	key := []string{"a", "b", "c", "d"}[h.rnd.IntN(4)]
	if w := h.c.wants[12]; h.rnd.IntN(4) == 0 {
		t.Conditions = append(t.Conditions, &statepb.Condition{Durable: 12, Key: key, Revision: uint64(w.newest[key])})
	}
	if h.rnd.IntN(8) == 0 {
		t.Conditions = append(t.Conditions, &statepb.Condition{Store: 1, LastId: uint64(h.c.last)})
	}
	if h.rnd.IntN(4) == 0 {
		t.Removes = append(t.Removes, &statepb.RemoveKeys{Durable: 12 + h.rnd.Uint64N(2), Keys: []string{key, "c"}})
	}
	return h.in(func(session uint64, attempt uint32, sequence uint64) act {
		return act{AppendTransact(nil, session, attempt, sequence, t, batches...), func(r Result) Code {
			return h.transacted(t, r, session, facts)
		}}
	})
}

// transacted says what a transaction must do, and does it.
func (h *historian) transacted(t *statepb.Transact, r Result, session uint64, facts [][]*fact) Code {
	c := h.c
	if c.suspended {
		return Suspended
	}
	for _, x := range t.Conditions {
		if x.Durable == 0 && x.LastId != uint64(c.last) || x.Durable != 0 && uint64(c.wants[x.Durable].newest[x.Key]) != x.Revision {
			return Conflict
		}
	}
	for _, s := range t.Settles {
		w := c.wants[s.Durable]
		if w == nil && s.Strict {
			return NoSuchDurable
		}
		if w != nil && s.Rewinds != nil && *s.Rewinds != w.rewinds {
			return Conflict
		}
		for id := s.Ranges[0]; s.Strict && id <= s.Ranges[1]; id++ {
			if !w.pending[message.ID(id)] {
				return Conflict
			}
		}
	}
	n := 0
	for i, p := range t.Posts {
		if w := c.wants[p.Durable]; p.Durable != 0 && w == nil {
			return NoSuchDurable
		} else if w != nil && w.kind.Keyed() {
			return Invalid
		}
		if n += len(facts[i]); r.Code == StoreFull && c.isFull(n) {
			return StoreFull
		}
	}
	for i, p := range t.Posts {
		if first, _ := c.publish(facts[i], int(p.Bytes), p.Durable, session); len(r.Posts.IDs()) <= i || r.Posts.IDs()[i] != first {
			h.t.Fatalf("entry %d: post %d: %+v, want %v", h.index, i, r, first)
		}
	}
	removed := uint32(0)
	for _, x := range t.Removes {
		for d, w := range c.wants {
			for _, key := range x.Keys {
				if id := w.newest[key]; id != 0 && w.rules.GetKey() == c.wants[x.Durable].rules.GetKey() {
					c.take(w, id, id, acknowledged)
					if d == x.Durable {
						removed++
					}
				}
			}
		}
	}
	if r.Removed != removed {
		h.t.Fatalf("entry %d: %d keys removed, want %d", h.index, r.Removed, removed)
	}
	for _, s := range t.Settles {
		if w := c.wants[s.Durable]; w != nil {
			why := acknowledged
			if s.Why > 0 {
				why = Why(s.Why - 1)
			}
			c.take(w, message.ID(s.Ranges[0]), message.ID(s.Ranges[1]), why)
		}
	}
	return OK
}

// rules makes random rules for a durable, or none.
func (h *historian) rules(key string) *statepb.Rules {
	r := &statepb.Rules{Key: key}
	if h.rnd.IntN(3) == 0 {
		r.MessageTtl = 1 + h.rnd.Int64N(60e9)
	}
	if h.rnd.IntN(3) == 0 {
		r.MessageLimit = 1 + h.rnd.Uint64N(30)
	}
	if h.rnd.IntN(3) == 0 {
		r.ByteLimit = 1 + h.rnd.Uint64N(3000)
	}
	if h.rnd.IntN(2) == 0 {
		r.Backoff = []int64{1e9, 5e9}
	}
	r.DiscardNewest = h.rnd.IntN(3) == 0
	return r
}

var historyTemplates = map[string]durable.Kind{
	"standard": durable.KindStandard, "shared": durable.KindShared, "last": durable.KindLastValue, "map": durable.KindMap,
}

// define deploys a definition with other rules. Static durables come and go, and so does the
// retention of the store.
func (h *historian) define(ruled bool) act {
	h.revision++
	s := &statepb.Store{Id: 1, Name: "flights", MessageLimit: h.c.limit, Durables: []*statepb.Durable{
		{Id: 10, Name: "audit", Kind: 1, Matcher: h.matcher}, {Id: 11, Name: "work", Kind: 2, Matcher: `{"k":"a"}`},
		{Id: 12, Name: "latest", Kind: 3}, {Id: 13, Name: "table", Kind: 4, Matcher: `{"k":"b"}`}}}
	if ruled {
		s.Durables = append(s.Durables, &statepb.Durable{Id: 14, Name: "fields", Kind: 4})
	}
	if h.rnd.IntN(2) == 0 {
		s.Durables = append(s.Durables, &statepb.Durable{Id: 15, Name: "extra", Kind: 1})
	}
	rules := &statepb.StoreRules{Store: 1}
	set := &statepb.RuleSet{Stores: []*statepb.StoreRules{rules}}
	for _, d := range s.Durables {
		r := h.rules("")
		if d.Id == 14 {
			r.Key = "k"
		}
		if r.Durable = d.Id; d.Id == 14 || h.rnd.IntN(3) > 0 {
			rules.Durables = append(rules.Durables, r)
		}
	}
	for _, name := range []string{"last", "map", "shared", "standard"} {
		if h.rnd.IntN(3) > 0 {
			r := h.rules("")
			r.Template, r.DurableTtl = name, h.rnd.Int64N(2)*60e9
			rules.Templates = append(rules.Templates, r)
		}
	}
	if h.rnd.IntN(4) > 0 {
		rules.All = h.rules("")
	}
	if !ruled {
		rules, set = &statepb.StoreRules{Store: 1}, &statepb.RuleSet{}
	}
	c := AppendDefine(nil, &statepb.Deploy{Revision: h.revision, Stores: []*statepb.Store{s}}, set)
	revision := h.revision
	return act{c, func(Result) Code { return h.defined(s, rules, revision) }}
}

func (h *historian) defined(s *statepb.Store, rules *statepb.StoreRules, revision uint64) Code {
	all := allBit | s.Id
	listed := map[uint64]*statepb.Durable{}
	for _, d := range s.Durables {
		listed[d.Id] = d
	}
	if rules.All != nil {
		listed[all] = &statepb.Durable{Id: all, Name: AllName, Kind: 1}
	}
	for id := range h.c.wants {
		if listed[id] == nil && id&dynamicBit == 0 {
			if h.c.suspended {
				return Suspended
			}
			delete(h.c.wants, id)
		}
	}
	for id, d := range listed {
		if h.c.wants[id] == nil {
			h.c.wants[id] = h.c.newWant(d.Name, letterOf(d.Matcher), "", durable.Kind(d.Kind))
		}
		h.c.wants[id].rules = nil
	}
	for _, r := range rules.Durables {
		h.c.wants[r.Durable].rules = r
	}
	if rules.All != nil {
		h.c.wants[all].rules = rules.All
	}
	for id, w := range h.c.wants {
		if id&dynamicBit == 0 {
			continue
		}
		had := w.rules.GetDurableTtl() > 0
		w.rules = templateRules(rules, w.template)
		if !had {
			w.used = h.c.clock
		}
	}
	return OK
}

func templateRules(rules *statepb.StoreRules, name string) *statepb.Rules {
	if i := slices.IndexFunc(rules.Templates, func(r *statepb.Rules) bool { return r.Template == name }); i >= 0 {
		return rules.Templates[i]
	}
	return nil
}

// letterOf returns the value of k that a matcher wants.
func letterOf(matcher string) string {
	if matcher == "" {
		return ""
	}
	return matcher[len(`{"k":"`) : len(matcher)-len(`"}`)]
}

// create makes a dynamic durable, perhaps one that begins with earlier messages.
func (h *historian) create() act {
	if len(h.c.wants) > 12 {
		return h.tick()
	}
	h.names++
	template := []string{"last", "map", "shared", "standard"}[h.rnd.IntN(4)]
	kind := historyTemplates[template]
	c := &statepb.CreateDurable{Store: 1, Name: fmt.Sprint("d", h.names), Kind: uint32(kind), Template: template, Matcher: []string{"", `{"k":"a"}`}[h.rnd.IntN(2)]}
	var from *statepb.Start
	if h.rnd.IntN(2) == 0 {
		from = &statepb.Start{Id: 1 + h.rnd.Uint64N(h.c.last.Counter()+1)}
	}
	return act{AppendCreateDurableFrom(nil, c, from), func(r Result) Code {
		switch {
		case from != nil && h.c.wants[allBit|1] == nil:
			return NoRetention
		case from != nil && kind.Keyed():
			return KindMismatch
		case h.c.suspended:
			return Suspended
		}
		w := h.c.newWant(c.Name, letterOf(c.Matcher), template, kind)
		w.rules, w.used = h.a.rules.templates[templateOf{1, template}], h.c.clock
		h.c.wants[r.Durable] = w
		if from != nil {
			h.rewound(w, message.ID(from.Id))
		}
		return OK
	}}
}

func (h *historian) remove(id uint64) act {
	return act{AppendDeleteDurable(nil, id), func(Result) Code {
		switch {
		case h.c.wants[id] == nil:
			return NoSuchDurable
		case id&dynamicBit == 0:
			return StaticDurable
		case h.c.suspended:
			return Suspended
		}
		delete(h.c.wants, id)
		return OK
	}}
}

func (h *historian) rewind(id uint64, from message.ID) act {
	start := &statepb.Start{Id: uint64(from)}
	if h.rnd.IntN(3) == 0 {
		start = &statepb.Start{Time: h.now - h.rnd.Int64N(30e9)}
	}
	return act{AppendRewind(nil, id, start), func(Result) Code {
		w := h.c.wants[id]
		switch {
		case w == nil || id == allBit|1:
			return NoSuchDurable
		case w.kind.Keyed():
			return KindMismatch
		case h.c.suspended:
			return Suspended
		case h.c.wants[allBit|1] == nil:
			return NoRetention
		}
		if from := message.ID(start.Id); from != 0 {
			h.rewound(w, from)
			return OK
		}
		first := ^message.ID(0)
		for _, d := range h.c.wants {
			for id := range d.pending {
				if f := h.c.facts[id]; f.stamp >= start.Time {
					first = min(first, f.first)
				}
			}
		}
		h.rewound(w, first)
		return OK
	}}
}

func (h *historian) rewound(w *want, from message.ID) {
	w.rewinds++
	if h.c.level < LevelRewind {
		if w.next, w.end = 0, 0; from <= h.c.last {
			w.next, w.end = from, h.c.last
		}
		return
	}
	if from > h.c.last {
		return
	}
	if w.next == 0 || from < w.next {
		w.next = from
	}
	if !slices.ContainsFunc(w.sorted(), func(id message.ID) bool { return w.oldest <= id && id <= min(w.next, w.renewed) }) {
		w.oldest = w.next
	}
	w.end, w.renewed, w.progress = h.c.last, h.c.last, h.c.clock
}

// backfill does a piece of the leader's work for a replay.
func (h *historian) backfill() act {
	list := h.a.Replays()
	if len(list) == 0 {
		return h.tick()
	}
	r := list[h.rnd.IntN(len(list))]
	end := min(r.End, r.Next+message.ID(h.rnd.IntN(60)))
	c := &statepb.Backfill{Durable: r.Durable, Next: uint64(r.Next), End: uint64(end), All: r.Matcher == ""}
	matches := func(id message.ID) bool {
		f := h.c.facts[id]
		return f != nil && (r.Matcher == "" || f.field == letterOf(r.Matcher))
	}
	for id := r.Next; id <= end && !c.All; id++ {
		if matches(id) {
			c.Ranges = append(c.Ranges, uint64(id), uint64(id))
		}
	}
	return act{AppendBackfill(nil, c), func(Result) Code {
		w, all := h.c.wants[r.Durable], h.c.wants[allBit|1]
		switch {
		case w == nil:
			return NoSuchDurable
		case w.next != r.Next:
			return Stale
		}
		end := min(end, w.end)
		w.progress = h.c.clock
		for id := r.Next; id <= end && all != nil; id++ {
			if all.pending[id] && matches(id) && !w.pending[id] {
				w.pending[id] = true
				w.matched++
			}
		}
		if w.next = end + 1; end == w.end {
			w.next, w.end = 0, 0
		}
		return OK
	}}
}

// noLocal attaches a client to a standard durable, or makes it refuse its own messages.
func (h *historian) noLocal() act {
	process := 1 + h.rnd.Uint64N(2)
	w := h.c.wants[10]
	if h.rnd.IntN(2) == 0 || len(h.sessions) == 0 {
		return act{AppendAttach(nil, 10, process, h.rnd.Uint64()), h.awake(10, func(w *want) {
			if w.process != process {
				w.process = 0
				clear(w.sessions)
			}
		})}
	}
	if process = h.a.byID[10].attach.Process; process == 0 || h.c.suspended || w == nil {
		return h.tick()
	}
	id := h.sessions[h.rnd.IntN(len(h.sessions))]
	return act{AppendNoLocal(nil, &statepb.NoLocal{Durable: 10, Process: process, Sessions: []uint64{id}}), func(r Result) Code {
		if r.Code == Suspended && h.c.suspended || r.Code == Detached && h.a.byID[10].attach.Process != process {
			return r.Code
		}
		if w := h.c.wants[10]; w.process != process {
			w.process = process
			clear(w.sessions)
		}
		h.c.wants[10].sessions[id] = true
		return OK
	}}
}

// file saves the state, and checks the file.
func (h *historian) file() ([]byte, *statefile.Manifest) {
	h.t.Helper()
	var out bytes.Buffer
	m, _, err := h.a.Save(&out, statefile.Manifest{}, func(i uint64) ([]byte, error) { return h.log[i], nil })
	if err != nil {
		h.t.Fatal(err)
	}
	if _, _, err := statefile.Verify(bytes.NewReader(out.Bytes()), nil); err != nil {
		h.t.Fatalf("entry %d: the saved state is not sound: %v", h.index, err)
	}
	return out.Bytes(), m
}

// reload replaces the state of the suspended machines by itself.
func (h *historian) reload() {
	h.t.Helper()
	file, manifest := h.file()
	_, list := parts(h.t, file, 1+h.rnd.IntN(30))
	load := h.index
	c := begin(load, manifest, 1)
	c.Replace = true
	ok := func(Result) Code { return OK }
	h.apply(act{AppendLoadBegin(nil, c), ok})
	for i := range list {
		h.apply(act{AppendLoadPart(nil, load, uint64(i), &list[i]), ok})
	}
	h.apply(act{AppendLoadCommit(nil, load, uint64(len(list))), func(r Result) Code {
		h.renamed()
		return OK
	}})
}

// renamed takes over the new ids of dynamic durables, and the new epoch.
func (h *historian) renamed() {
	for id, w := range h.c.wants {
		if d, ok := h.a.DurableByName(1, w.name); ok && id&dynamicBit != 0 {
			delete(h.c.wants, id)
			h.c.wants[d.ID()] = w
		}
	}
	if h.c.last != 0 {
		h.c.last = message.MakeID(h.c.last.Epoch()+1, 0)
	}
	h.sessions = nil
	clear(h.said)
}

// move loads the state into an empty cluster, which must then have the same state.
func (h *historian) move() {
	h.t.Helper()
	file, manifest := h.file()
	l := newLoader(h.t, 1)
	s := &statepb.Store{Id: 7, Name: "flights"}
	for _, d := range h.a.durables {
		if !d.dynamic && !d.internal() {
			s.Durables = append(s.Durables, &statepb.Durable{Id: d.id + 100, Name: d.name, Kind: uint32(d.options.Kind), Matcher: d.options.Matcher})
		}
	}
	rules := &statepb.StoreRules{Store: 7}
	if h.c.wants[allBit|1] != nil {
		rules.All = &statepb.Rules{}
	}
	l.want(OK, AppendDefine(nil, &statepb.Deploy{Revision: 9, Stores: []*statepb.Store{s}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{rules}}))
	if manifest.Level > 0 {
		l.want(OK, AppendRaise(nil, Level(manifest.Level)))
	}
	_, list := parts(h.t, file, 20)
	l.load(begin(1, manifest, 7), list)
	if _, again := l.save(); again.StateHash != manifest.StateHash {
		h.t.Fatalf("another state was loaded: %v, want %v", again, manifest)
	}
}
