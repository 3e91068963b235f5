package testtier

import "testing"

// Long skips the test unless the tag long is set. Call it in the first line of a top-level test,
// where .ci/run looks for it.
func Long(t testing.TB) {
	t.Helper()
	if !long || testing.Short() {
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
