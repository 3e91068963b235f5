package heap

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheEndOfALargeBurstReleasesMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var releases atomic.Int64
		b := bursts{release: func() { releases.Add(1) }}
		for i, step := range []struct {
			bytes int64
			wait  time.Duration
			want  int64
		}{
			{releaseFrom - 1, time.Hour, 0},
			{releaseFrom - 1, releaseAfter / 2, 0},
			{1, releaseAfter - 1, 0},
			{1, 2 * releaseAfter, 1},
			{releaseFrom, releaseEvery / 2, 1},
			{0, releaseEvery, 2},
		} {
			b.add(step.bytes)
			time.Sleep(step.wait)
			if got := releases.Load(); got != step.want {
				t.Fatalf("step %d: %d releases, want %d", i, got, step.want)
			}
		}
	})
}
