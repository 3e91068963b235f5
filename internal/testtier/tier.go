package testtier

import (
	"flag"
	"runtime"
	"strconv"
	"testing"
)

// Quick reports whether the run is of the quick tier. A test may then try fewer cases.
func Quick() bool { return !long || testing.Short() }

// Long skips the test unless the tag long is set. Call it in the first line of a top-level test,
// where .ci/run looks for it.
func Long(t testing.TB) {
	t.Helper()
	if Quick() {
		t.Skip("a long test; run it with -tags long")
	}
}

// Size returns large if the tag soak is set, and otherwise usual. The usual size is the smallest
// one that crosses the limit under test.
func Size[T any](usual, large T) T {
	if soak {
		return large
	}
	return usual
}

// Overlap lets more parallel tests run at once than there are processors. Call it in the TestMain
// of a package whose tests mostly wait. The flag -parallel overrides it.
func Overlap() {
	if err := flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))); err != nil {
		panic(err) // package testing defines the flag before it calls TestMain
	}
}
