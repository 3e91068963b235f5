package testtier

import (
	"flag"
	"runtime"
	"strconv"
	"testing"
)

// Quick reports whether the run lacks the tag integration. A test may then try fewer cases.
// Call it in the body of a top-level test, where .ci/run looks for it.
func Quick() bool { return !integration }

// Long skips the test unless the tag integration is set. CI also runs such a test without the race detector.
// Call it in the body of a top-level test, where .ci/run looks for it.
func Long(t testing.TB) {
	t.Helper()
	if Quick() {
		t.Skip("a long test; run it with -tags integration")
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
