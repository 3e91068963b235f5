package cluster

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Cluster time follows the leader's wall clock, within limits: neither a jump of that clock nor one
// that was set back lets it run away or stand still.
func TestClusterTimeAdvances(t *testing.T) {
	const year = int64(365 * 24 * time.Hour)
	r := &Replica{stamp: 50 * year}
	for _, tc := range []struct {
		mono, wall, want int64 // in seconds; wall and want after 50 years
	}{
		{100, 5, 5},     // a leader takes over
		{110, 15, 15},   // both clocks agree
		{120, 1000, 35}, // the wall clock jumps ahead
		{130, -10 * year / int64(time.Second), 40}, // it is set back by years
		{132, -10 * year / int64(time.Second), 41}, // and stays there
		{140, 43, 45}, // it is nearly right again
		{150, 55, 55}, // and right
	} {
		second := int64(time.Second)
		now := Now{Mono: tc.mono * second, Wall: 50*year + tc.wall*second}
		if bound := max(r.comingStamp(now), now.Wall); bound != 50*year+max(tc.want, tc.wall)*second {
			t.Errorf("after %d s a delay counts from %d ns, and the time is %d s", tc.mono, bound-50*year, tc.want)
		}
		if got := r.stampEntry(now); got != 50*year+tc.want*second {
			t.Errorf("after %d s the time is %d ns, want %d s", tc.mono, got-50*year, tc.want)
		}
	}
}

// Delays count from this server's clock if the median may be low only because messages are slow.
func TestLatestWallAllowsForSlowMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openHost(t)
		for median, want := range map[time.Duration]time.Duration{
			-time.Millisecond: 0, -time.Hour: -time.Hour + time.Second, time.Hour: time.Hour,
		} {
			h.hearClocks(median, median)
			if got := time.Until(time.Unix(0, h.latestWall())); got != want {
				t.Errorf("with a median of %v: %v, want %v", median, got, want)
			}
		}
	})
}

// hearClocks tells the host of other servers whose clocks are ahead by so much.
func (h *Host) hearClocks(ahead ...time.Duration) {
	for i, d := range ahead {
		h.PeerUp(uint64(i + 2))
		h.Wall(uint64(i+2), time.Now().Add(d).UnixNano())
	}
}

// A step of this server's clock must not move the clocks that it has heard. A leader would add the
// step to the delays of messages.
func TestStepOfOwnClockMovesNoOther(t *testing.T) {
	others := []time.Duration{time.Millisecond, -time.Millisecond, time.Hour, 2 * time.Millisecond}
	for n := range len(others) + 1 {
		synctest.Test(t, func(t *testing.T) {
			var ahead atomic.Int64
			h := OpenHost(HostOptions{Server: 1, Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }})
			defer h.Close()
			h.Wall(9, 0) // of a server that is down
			for _, own := range []time.Duration{-3 * time.Hour, 0, 3 * time.Hour, 0} {
				h.hearClocks(others[:n]...)
				time.Sleep(Beat)
				ahead.Store(int64(own))
				all := append(slices.Clone(others[:n]), own)
				slices.Sort(all)
				if got := time.Until(time.Unix(0, h.now().Wall)); got != all[n/2] {
					t.Errorf("the median of %v is %v", all, got)
				}
			}
		})
	}
}

// Keepalives wait in the socket while this server is frozen. If their old times pulled the median
// back, the cluster time would catch up afterwards, and end new leases and times to live early.
func TestLateKeepalivesLeaveTheMedian(t *testing.T) {
	for _, freeze := range []time.Duration{4 * time.Second, 400 * time.Second} {
		for _, reconnects := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				h := openHost(t)
				h.hearClocks(0, 0)
				time.Sleep(freeze)
				if reconnects {
					h.PeerDown(2)
					h.PeerDown(3)
				}
				for age := freeze - Beat; age >= 0; age -= Beat {
					h.hearClocks(-age, -age)
					if behind := time.Since(time.Unix(0, h.now().Wall)); behind.Abs() > time.Millisecond {
						t.Fatalf("keepalives that are %v old set the median back by %v", age, behind)
					}
				}
			})
		}
	}
}

func TestMedianFollowsClocksThatAreSet(t *testing.T) {
	for name, tc := range map[string]struct {
		silence, by time.Duration
		beats       int
	}{
		"ahead":                    {0, time.Second, 1},
		"back":                     {0, -time.Second, 1},
		"back by less than a beat": {0, -20 * time.Millisecond, 20},
		"back during an outage":    {time.Hour, -time.Minute, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := openHost(t)
			h.hearClocks(0, 0)
			time.Sleep(tc.silence)
			for range tc.beats {
				time.Sleep(Beat)
				h.hearClocks(tc.by, tc.by)
			}
			if got := time.Until(time.Unix(0, h.now().Wall)); got != tc.by {
				t.Errorf("%s: the median is %v, want %v", name, got, tc.by)
			}
		})
	}
}

// An operator may have corrected the clock while its server was down.
func TestClockCountsAgainWhenItIsHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openHost(t)
		h.hearClocks(-time.Hour)
		h.PeerDown(2)
		h.PeerUp(2)
		if got := time.Until(time.Unix(0, h.now().Wall)); got != 0 {
			t.Errorf("the median is %v", got)
		}
	})
}
