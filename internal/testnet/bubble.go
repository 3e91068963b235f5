package testnet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/internal/lazy"
)

// The values that all bubbles share must exist before the first one begins.
func init() { lazy.MakeAll() }

// lastTimers is how long a bubble lasts after its test. The clock stops when the bubble ends,
// and a goroutine that still waits for a timer would then count as a deadlock.
const lastTimers = time.Minute

// Bubble runs test in virtual time, as [synctest.Test] does. The clock begins at the real time and not in the year 2000,
// so that certificates are valid and the times of files are plausible.
//
// A bubble forbids t.Run and t.Parallel. Call them first, and give each subtest its own bubble.
func Bubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	today := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today))
		t.Cleanup(func() { time.Sleep(lastTimers) })
		test(t)
	})
}
