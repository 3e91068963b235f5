package heap

import (
	"math"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
)

const (
	// ballastBytes is about how much garbage gathers before it is collected.
	ballastBytes = 16 << 20
	// baseBytes is room for the memory that a server allocates and frees under load. It
	// is more than the heap then needs, so that the runtime rarely takes memory
	// elsewhere.
	baseBytes = 128 << 20
)

// ballast is never touched, so it takes no memory. The collector counts it as kept.
var ballast []byte

// ballasted is its length, for other goroutines.
var ballasted atomic.Uint64

// ownLimit is the limit that Prepare has given to the runtime, or 0.
var ownLimit int64

// givenLimit returns the runtime's memory limit, unless that is ownLimit. math.MaxInt64 means none.
func givenLimit() int64 {
	if limit := debug.SetMemoryLimit(-1); limit != ownLimit {
		return limit
	}
	return math.MaxInt64
}

// Prepare sets up the heap of a server that has just started. It does nothing if an
// administrator has set GOGC or GOMEMLIMIT.
func Prepare(environ []string) {
	decided := func(v string) bool {
		name, value, _ := strings.Cut(v, "=")
		return value != "" && (name == "GOGC" || name == "GOMEMLIMIT")
	}
	if ballast == nil && !slices.ContainsFunc(environ, decided) {
		ballast = make([]byte, ballastBytes)
		ballasted.Store(ballastBytes)
		Process.begin(baseBytes)
		// Otherwise garbage doubles the heap, whatever the process may have. The last quarter is for the program and the kernel.
		if ownLimit = int64(processLimit() / 4 * 3); ownLimit > 0 {
			debug.SetMemoryLimit(ownLimit)
		}
	}
}
