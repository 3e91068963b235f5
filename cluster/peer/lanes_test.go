package peer

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// busy lets groups append in turns for a while, and opens each lane at once. It returns the last lane of each group.
func busy(c *laneChoice, now *time.Duration, step time.Duration, groups ...uint64) (lanes map[uint64]int, dials int) {
	lanes = map[uint64]int{}
	for i := range 1000 {
		group, dial := groups[i%len(groups)], 0
		*now += step
		if lanes[group], dial = c.choose(group, *now); dial != 0 {
			c.opened(dial)
			dials++
		}
	}
	return lanes, dials
}

func TestLaneChoice(t *testing.T) {
	for name, c := range map[string]struct {
		step   time.Duration
		groups []uint64
		lanes  int
	}{
		"one group":       {time.Millisecond, []uint64{5}, 1},
		"two busy ones":   {time.Millisecond, []uint64{5, 6}, 2},
		"two slow ones":   {2 * soleAfter / laneChanges, []uint64{5, 6}, 1},
		"more than lanes": {time.Millisecond, []uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, maxLanes},
	} {
		var choice laneChoice
		choice.opened(0)
		lanes, dials := busy(&choice, new(time.Duration), c.step, c.groups...)
		used := map[int]int{}
		for group, lane := range lanes {
			if used[lane]++; lane > 0 && used[lane] > 1 {
				t.Errorf("%s: group %d shares lane %d", name, group, lane)
			}
		}
		if len(used) != c.lanes || dials != c.lanes-1 {
			t.Errorf("%s: %d lanes after %d dials, want %d", name, len(used), dials, c.lanes)
		}
	}
}

func TestLanesAreUsedAgain(t *testing.T) {
	var c laneChoice
	var now time.Duration
	c.opened(0)
	busy(&c, &now, time.Millisecond, 5, 6)
	now += 2 * soleAfter
	if lanes, dials := busy(&c, &now, time.Millisecond, 7, 8); lanes[7]+lanes[8] != 1 || dials > 0 {
		t.Errorf("other groups have the lanes %v after %d dials", lanes, dials)
	}
	c.closed(1, false)
	if lane, dial := c.choose(c.lanes[1].group, now); lane != 0 || dial != 0 {
		t.Errorf("the group of a lane that has ended takes lane %d, and dials %d", lane, dial)
	}
	c.closed(1, true)
	if lanes, dials := busy(&c, &now, time.Millisecond, 7, 8); lanes[7]+lanes[8] != 1 || dials != 1 {
		t.Errorf("after the pause, the groups have the lanes %v after %d dials", lanes, dials)
	}
}

// A group on its own lane keeps its turns on the receivers. If the lane ends, the group continues on lane 0.
func TestBusyGroupsHaveLanesOfTheirOwn(t *testing.T) {
	a, b := pair(t, nil)
	p := a.peer(2)
	owner := func() (u laneUse) {
		p.choice.mu.Lock()
		defer p.choice.mu.Unlock()
		return p.choice.lanes[1]
	}
	until(t, "a second lane", func() bool {
		for i := range uint64(laneChanges) {
			if owner().group == 0 {
				exchange(t, a, b, 5+i%2)
			}
		}
		return owner().open
	})
	own := owner().group
	if appended, _ := exchange(t, a, b, own); !appended.lone {
		t.Error("an append on a lane of its own is not lone")
	}
	returning(t, a, b, own)
	p.mu.Lock()
	lane := p.lanes[1].out
	p.mu.Unlock()
	lane.Close()
	until(t, "the lane to end", func() bool { return !owner().open })
	exchange(t, a, b, own)
	if len(a.links)+len(b.links) > 0 {
		t.Error("a server went down with the lane")
	}
}

// forgettable is a connection through a firewall. It loses all that is written after the firewall's next restart.
type forgettable struct {
	net.Conn
	restarts *atomic.Int64
	born     int64
}

func (c forgettable) Write(b []byte) (int, error) {
	if c.restarts.Load() > c.born {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// Only the control connection notices the silence. The appends of all lanes must continue after it.
func TestAppendsContinueAfterAFirewallForgetsAllConnections(t *testing.T) {
	var restarts atomic.Int64
	a, b := pair(t, func(o *Options) {
		o.Limits.Silence = 300 * time.Millisecond
		o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			born := restarts.Load()
			c, err := dialTCP(ctx, address)
			return forgettable{c, &restarts, born}, err
		}
	})
	arrived := map[uint64]uint64{} // the highest index of each group
	send := func(index uint64) {
		for _, group := range []uint64{5, 6} {
			e, m := entries(group, 1, 2, index, []byte("x"))
			a.Send(2, e, m)
		}
		for len(b.messages) > 0 {
			d := <-b.messages
			arrived[d.envelope.Group] = max(arrived[d.envelope.Group], d.message.GetIndex())
		}
	}
	until(t, "a second lane", func() bool {
		for range laneChanges {
			send(1)
		}
		choice := &a.peer(2).choice
		choice.mu.Lock()
		defer choice.mu.Unlock()
		return choice.lanes[1].open
	})
	restarts.Add(1)
	until(t, "appends of both groups", func() bool {
		send(2)
		return arrived[5] == 2 && arrived[6] == 2
	})
}
