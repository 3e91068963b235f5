package access

import (
	"fmt"
	"testing"
	"time"
)

func TestPausesGrow(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	th := newThrottle()
	for i := range freeOfName {
		if pause := th.wait("alice", "10.0.0.1", now); pause != 0 {
			t.Fatalf("after %d failures: wait %v", i, pause)
		}
		th.fail("alice", "10.0.0.1", now)
	}
	for _, want := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
		pause := th.wait("alice", "10.0.0.1", now)
		if pause != want*time.Second {
			t.Errorf("wait %v, want %v", pause, want*time.Second)
		}
		if other := th.wait("alice", "10.0.0.2", now); other != 0 {
			t.Errorf("another address waits %v", other)
		}
		if other := th.wait("bob", "10.0.0.1", now); other != 0 {
			t.Errorf("another name waits %v", other)
		}
		now = now.Add(pause)
		th.fail("alice", "10.0.0.1", now)
	}
	now = now.Add(forgiven + 1)
	th.fail("alice", "10.0.0.1", now)
	if pause := th.wait("alice", "10.0.0.1", now); pause != 0 {
		t.Errorf("old failures count: wait %v", pause)
	}
}

func TestOneSourceTriesManyNames(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	th := newThrottle()
	for i := range freeOfSource {
		th.fail(fmt.Sprint("user", i), "10.0.0.1", now)
	}
	if pause := th.wait("another", "10.0.0.1", now); pause != shortestPause {
		t.Errorf("it waits %v", pause)
	}
	if pause := th.wait("user1", "10.0.0.2", now); pause != 0 {
		t.Errorf("another source waits %v", pause)
	}
}

// Many sources that try one name slow each other down. The user still logs in: at once where that
// succeeded before, and soon elsewhere.
func TestManySourcesTryOneName(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	th := newThrottle()
	th.succeed("alice", "home")
	for i := range freeSources {
		th.fail("alice", fmt.Sprint("attacker", i), now)
	}
	if pause := th.wait("alice", "attacker", now); pause != 0 {
		t.Errorf("the first one waits %v", pause)
	}
	if pause := th.wait("alice", "hotel", now); pause != shortestPause {
		t.Errorf("the next one waits %v", pause)
	}
	if pause := th.wait("alice", "home", now); pause != 0 {
		t.Errorf("the user waits %v at home", pause)
	}
	if pause := th.wait("alice", "hotel", now.Add(shortestPause)); pause != 0 {
		t.Errorf("the user waits %v in the hotel", pause)
	}
}

func TestTablesAreBounded(t *testing.T) {
	t.Parallel()
	r := newRecent[int, int](3)
	for i := range 10 {
		*r.put(i) = i
		r.get(7) // stays, because it is used
	}
	if r.Len() != 3 || r.get(7) == nil || r.get(9) == nil || r.get(6) != nil {
		t.Errorf("%v", r.Keys())
	}
	r.Remove(7)
	if r.get(7) != nil || r.Len() != 2 {
		t.Error("a removed entry is still there")
	}
}
