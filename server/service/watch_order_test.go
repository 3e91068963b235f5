package service

import (
	"fmt"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// The simulator replays a run only if watchers wake in a fixed order.
func TestWatchersWakeInAFixedOrder(t *testing.T) {
	s, woken := &Core{watchers: watchers{}}, ""
	var all []*Watcher
	for i, name := range "abcdef" {
		w := &Watcher{Durable: uint64(i / 4), Wake: func() { woken += string(name) }}
		s.Watch(w)
		all = append(all, w)
	}
	for _, step := range []struct {
		leaves int
		want   string
	}{{1, "adcef"}, {1, "adcef"}, {3, "acef"}, {5, "ace"}, {4, "ac"}, {0, "c"}, {2, ""}} {
		s.Unwatch(all[step.leaves])
		woken = ""
		if s.watchers.wakeAll(); woken != step.want {
			t.Errorf("without watcher %d: woke %q, want %q", step.leaves, woken, step.want)
		}
	}
	if len(s.watchers) != 0 {
		t.Errorf("%d durables still count as watched", len(s.watchers))
	}
}

func TestWatchersWakeOnlyForTheirPrefix(t *testing.T) {
	const table = 13
	r := &rig{t: t, s: New(), mono: 1e9}
	r.lead()
	r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{{
		Id: flights, Name: "flights", Durables: []*statepb.Durable{{Id: table, Name: "table", Kind: uint32(durable.KindMap)}},
	}}}, &statepb.RuleSet{}))
	put := func(keys ...string) {
		var b message.Builder
		for _, key := range keys {
			if err := b.Add(&message.Message{Key: key}); err != nil {
				t.Fatal(err)
			}
		}
		r.run(store.AppendPublish(nil, flights, 0, 0, 0, b.AppendTo(nil, message.Options{})))
	}
	var woken []*Watcher
	watch := func(prefix string) *Watcher {
		w := &Watcher{Durable: table, Prefix: prefix}
		w.Wake = func() { woken = append(woken, w) }
		r.s.Watch(w)
		w.Rest(1)
		return w
	}
	// want checks who was woken, and where they must look. Then they rest.
	want := func(want string) {
		t.Helper()
		st, _ := r.s.Store(flights)
		got := ""
		for _, w := range woken {
			after, last := w.Unseen()
			got += fmt.Sprintf("%s:%d-%d ", w.Prefix, after+1, min(last, st.LastID()))
		}
		for _, w := range woken {
			w.Rest(st.LastID())
		}
		if woken = nil; got != want {
			t.Errorf("woken: %q, want %q", got, want)
		}
	}
	put("first")
	for i := range 100 {
		watch(fmt.Sprintf("k%02d", i))
	}
	idle, wide := watch("idle"), watch("k1")
	put("other", "k17", "k18x", "k", "k55")
	want("k1:3-4 k17:3-3 k18:4-4 k55:6-6 ")
	r.s.Unwatch(wide)
	r.run(store.AppendSettle(nil, table, []store.Range{{First: 3, Last: 3}}))
	want("k17:7-7 ")
	put("k20")
	put("other", "k20")
	want("k20:8-10 k20:8-10 ")
	if after, last := idle.Unseen(); after != 10 || last != 0 {
		t.Errorf("an idle watcher must look from %d to %d", after, last)
	}
	if r.unlead(); len(woken) != 101 {
		t.Errorf("%d watchers learn that the service leads no more", len(woken))
	}
}
