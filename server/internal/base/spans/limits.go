package spans

import (
	"sync"
	"time"

	"github.com/perdure/perdure/message"
)

const (
	// Rate bounds the spans of each kind that a server records in a second, and at once. A span
	// takes some microseconds, so clients that sample everything cost a few percent of one processor.
	Rate = 1000
	// queued bounds the spans that wait for the exporter: more than one burst of all kinds. Further
	// spans are dropped.
	queued = 4096
	// MaxInflated bounds the bytes of compressed heads that a server decompresses to look at one
	// frame or entry. Every batch of several messages fits.
	MaxInflated = message.MaxBatchSize
	// bombBytes and bombTimes describe heads that are not decompressed at all: so large, and so many
	// times larger than their batch. Package messaging validates such batches one at a time.
	bombBytes = 256 << 10
	bombTimes = 16
	// maxTracestate is the length up to which a tracestate is passed on. W3C asks for 512.
	maxTracestate = 512

	// exportEvery and exportAt say when the exporter sends: after this time, or with so many spans.
	exportEvery = time.Second
	exportAt    = 512
	// retryFor is how long the exporter retries while the collector says that it is busy.
	retryFor = 5 * time.Second
	// closePatience is how long a stopping server waits for the collector.
	closePatience = time.Second
	// warnEvery is the least time between two warnings about dropped spans.
	warnEvery = time.Minute
)

// allowance is a token bucket for Rate spans a second. Any goroutine may use it.
type allowance struct {
	mu struct {
		sync.Mutex
		full time.Time // when the bucket is full again
	}
}

// take reports whether one more span is allowed.
func (a *allowance) take(now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.full.Before(now) {
		a.mu.full = now
	}
	if a.mu.full.Sub(now) >= time.Second {
		return false
	}
	a.mu.full = a.mu.full.Add(time.Second / Rate)
	return true
}
