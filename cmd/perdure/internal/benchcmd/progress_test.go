package benchcmd

import (
	"testing"
	"time"

	"github.com/perdure/perdure/bench"
)

func TestProgressText(t *testing.T) {
	second := func(s int64) time.Time { return time.Unix(s, 0) }
	measure := bench.Progress{Phase: bench.PhaseMeasure, Elapsed: 4 * time.Second, Messages: 300, MsgsPerSec: 1_234_567}
	for _, tc := range []struct {
		progress progress
		load     bench.Load
		at       bench.Progress
		want     string
	}{
		{progress{total: 1}, bench.Load{}, bench.Progress{Phase: "start servers"}, "start servers"},
		{progress{total: 1}, bench.Load{Duration: 5 * time.Second}, measure, "[########--] measure 4s, 1,234,567 messages/s"},
		{progress{total: 1}, bench.Load{Count: 100}, measure, "[##########] measure 4s, 1,234,567 messages/s"},
		{progress{total: 4}, bench.Load{}, bench.Progress{Phase: "start servers"}, "[----------] run 1 of 4: start servers"},
		{
			progress{total: 10, done: 2, began: second(0), ended: second(20)}, bench.Load{Duration: 4 * time.Second}, measure,
			"[###-------] run 3 of 10, 1m14s left: measure 4s, 1,234,567 messages/s",
		},
	} {
		if got := tc.progress.text(tc.load, tc.at, second(26)); got != tc.want {
			t.Errorf("%q, want %q", got, tc.want)
		}
	}
}
