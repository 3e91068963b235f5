package cluster_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/cluster"
)

// Every replica, also one that does not lead, has all confirmed commands after Confirm.
func TestConfirmedReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := c.leader()
		for n := range 200 {
			command := fmt.Sprint(n)
			if a := <-propose(t, c.groups[at], command); a.err != nil {
				t.Fatal(a.err)
			}
			i := n % 3
			if err := c.groups[i].Confirm(t.Context()); err != nil {
				t.Fatal(err)
			}
			err := c.groups[i].Do(t.Context(), func(cluster.Now) {
				if got := c.machines[i].commands; len(got) != n+1 || got[n] != command {
					t.Fatalf("replica %d has %d commands after Confirm, want %d", i, len(got), n+1)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			if !c.groups[i].Confirmed(time.Second) {
				t.Error("a successful Confirm does not count")
			}
		}
	})
}

// confirms reports whether a replica can confirm a read within a time.
func (c *trio) confirms(i int, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(c.t.Context(), within)
	defer cancel()
	return c.groups[i].Confirm(ctx) == nil
}

// A leader that is cut off confirms nothing, even before it notices that. The others do as
// soon as they have a leader. The lost replica knows for how long it was cut off.
func TestLeaderWithoutMajorityConfirmsNoRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		old := c.leader()
		if !c.confirms(old, time.Second) {
			t.Fatal("the leader confirms no read")
		}
		c.net.isolate(uint64(old+1), true)
		if c.confirms(old, 100*time.Millisecond) {
			t.Error("a leader that is cut off has confirmed a read")
		}
		time.Sleep(9900 * time.Millisecond)
		if c.confirms(old, time.Second) || c.groups[old].Confirmed(10*time.Second) || !c.groups[old].Confirmed(12*time.Second) {
			t.Error("the replica that is cut off does not know since when it is")
		}
		if ago, ok := c.groups[old].Contact(t.Context()); !ok || ago < 10*time.Second || ago > 13*time.Second {
			t.Errorf("the replica was in contact %v ago (%v), want 11 s", ago, ok)
		}
		for i := range c.groups {
			if i != old && !c.confirms(i, time.Second) {
				t.Errorf("replica %d confirms no read, though the group has a majority", i)
			}
		}
		c.net.isolate(uint64(old+1), false)
		if !c.confirms(old, 5*time.Second) {
			t.Error("the replica is connected again, and confirms no read")
		}
		if ago, ok := c.groups[old].Contact(t.Context()); !ok || ago > time.Second {
			t.Errorf("the replica was in contact %v ago (%v), though it is connected", ago, ok)
		}
	})
}

// Replicas of a quiet group confirm reads, and stay in contact without any message.
func TestQuietGroupConfirmsReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrioWith(t, 2, cluster.Beat)
		var mute atomic.Uint64
		defer c.live(&mute)()
		c.leader()
		for i, g := range c.groups {
			time.Sleep(10 * time.Second)
			if ago, ok := g.Contact(t.Context()); !ok || ago > time.Second {
				t.Errorf("replica %d of a quiet group was in contact %v ago (%v)", i, ago, ok)
			}
			if !c.confirms(i, time.Second) {
				t.Errorf("replica %d of a quiet group confirms no read", i)
			}
		}
	})
}
