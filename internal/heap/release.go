package heap

import (
	"runtime/debug"
	"sync"
	"time"
)

// A burst of work leaves as much garbage as data. If the server is idle afterwards, the runtime keeps that memory for several minutes.
//
// So work that is known to end in idleness reports its garbage. The process returns its free memory when much was reported, and
// the reports have stopped. That takes one collection, and happens at most once in releaseEvery.
//
// For example, 15,000 consumers connect, and wait for messages. The server shrinks a few seconds after the last one.

const (
	// releaseFrom is the garbage of one burst that is worth a collection.
	releaseFrom = 64 << 20
	// releaseAfter is the time without a report that ends a burst.
	releaseAfter = 3 * time.Second
	releaseEvery = time.Minute
)

// bursts adds up reported garbage.
type bursts struct {
	release func()
	mu      struct {
		sync.Mutex
		bytes    int64
		timer    *time.Timer
		released time.Time
	}
}

var processBursts = bursts{release: debug.FreeOSMemory}

// LeftGarbage reports such garbage. It does nothing unless [Prepare] controls the heap.
func LeftGarbage(bytes int64) {
	if ballasted.Load() > 0 {
		processBursts.add(bytes)
	}
}

func (b *bursts) add(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.bytes += bytes
	wait := max(releaseAfter, time.Until(b.mu.released.Add(releaseEvery)))
	if b.mu.timer == nil {
		b.mu.timer = time.AfterFunc(wait, b.end)
	} else {
		b.mu.timer.Reset(wait)
	}
}

func (b *bursts) end() {
	b.mu.Lock()
	large := b.mu.bytes >= releaseFrom
	b.mu.bytes = 0
	if large {
		b.mu.released = time.Now()
	}
	b.mu.Unlock()
	if large {
		b.release()
	}
}
