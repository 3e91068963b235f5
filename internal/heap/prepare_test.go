package heap

import (
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
)

// TestPrepareLetsGarbageGather checks how far the heap may grow before garbage is
// collected.
func TestPrepareLetsGarbageGather(t *testing.T) {
	goal := func() uint64 {
		runtime.GC()
		s := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
		metrics.Read(s)
		return s[0].Value.Uint64()
	}
	t.Cleanup(unprepare)
	before := goal()
	for _, v := range []string{"GOGC=50", "GOMEMLIMIT=1GiB"} {
		if Prepare([]string{"PATH=/bin", v}); ballast != nil {
			t.Errorf("room is left with %s", v)
		}
	}
	Prepare([]string{"PATH=/bin", "GOGC="})
	if after := goal(); after < before+ballastBytes {
		t.Errorf("the heap may grow to %d bytes, before to %d", after, before)
	}
}

func unprepare() {
	ballast, ownLimit = nil, 0
	debug.SetMemoryLimit(math.MaxInt64)
}

func TestPrepareKeepsGarbageBelowTheLimitOfTheProcess(t *testing.T) {
	defer func(old func() uint64) { processLimit = old }(processLimit)
	processLimit = func() uint64 { return 1200 << 20 }
	t.Cleanup(unprepare)
	Prepare(nil)
	if limit := debug.SetMemoryLimit(-1); limit != 900<<20 {
		t.Errorf("the runtime's limit is %d MiB, want 900", limit>>20)
	}
	r := NewRoom(nil)
	if r.kept.Store(399 << 20); r.Tight() {
		t.Error("the runtime's limit has replaced that of the process")
	}
}
