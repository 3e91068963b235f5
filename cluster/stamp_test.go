package cluster

import (
	"testing"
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
		if bound := r.latestStamp(now); bound != 50*year+max(tc.want, tc.wall)*second {
			t.Errorf("after %d s a delay counts from %d ns, and the time is %d s", tc.mono, bound-50*year, tc.want)
		}
		if got := r.nextStamp(now); got != 50*year+tc.want*second {
			t.Errorf("after %d s the time is %d ns, want %d s", tc.mono, got-50*year, tc.want)
		}
	}
}

// Delays count from this server's clock if the median may be low only because messages are slow.
func TestLatestWallAllowsForSlowMessages(t *testing.T) {
	var h Host
	h.opts.Now = func() time.Time { return time.Unix(0, 0) }
	for median, want := range map[time.Duration]time.Duration{
		-time.Millisecond: 0, -time.Hour: -time.Hour + time.Second, time.Hour: time.Hour,
	} {
		h.mu.median = int64(median)
		if got := time.Duration(h.latestWall()); got != want {
			t.Errorf("with a median of %v: %v, want %v", median, got, want)
		}
	}
}
