package service

import "testing"

// The simulator replays a run only if watchers wake in a fixed order.
func TestWatchersWakeInAFixedOrder(t *testing.T) {
	s, woken := &Service{watchers: watchers{}}, ""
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
