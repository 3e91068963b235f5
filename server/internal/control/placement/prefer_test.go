package placement

import (
	"testing"
	"time"
)

// A preferred service gets the leadership when it was up to date for 30 s without
// interruption, and not while the cluster is busy.
func TestReturn(t *testing.T) {
	second := func(n int) time.Duration { return time.Duration(n) * time.Second }
	for _, tc := range []struct {
		name string
		at   func(second int) Sight
		want int // the second in which it gets the leadership, -1 if never
	}{
		{"up to date, a little behind the newest entry", func(n int) Sight {
			return Sight{Heard: true, Match: uint64(n * 100), Commit: uint64(n*100 + 50)}
		}, 30},
		{"idle", func(int) Sight { return Sight{Heard: true, Match: 7, Commit: 7} }, 30},
		{"catches up for 10 s", func(n int) Sight { return Sight{Heard: true, Match: uint64(n * 100), Commit: 1000} }, 39},
		{"falls behind more and more", func(n int) Sight { return Sight{Heard: true, Match: uint64(n * 50), Commit: uint64(n*100 + 100)} }, -1},
		{"does not answer for a moment", func(n int) Sight { return Sight{Heard: n != 20, Match: 7, Commit: 7} }, 50},
		{"does not run", func(int) Sight { return Sight{Match: 7, Commit: 7} }, -1},
		{"the cluster is busy for a minute", func(n int) Sight { return Sight{Heard: true, Match: 7, Commit: 7, Busy: n < 60} }, 60},
	} {
		var r Return
		got := -1
		for n := 0; n < 200 && got < 0; n++ {
			s := tc.at(n)
			s.Now = second(1000 + n)
			if r.See(s, Steady) {
				got = n
			}
		}
		if got != tc.want {
			t.Errorf("%s: leads after %d s, want %d", tc.name, got, tc.want)
		}
	}
}
