package raftlog

import (
	"context"
	"runtime/pprof"
	"sync"
	"time"
)

// restEvery is how often an engine looks after its files while nothing is written.
const restEvery = time.Second

// startTimer runs note in intervals, and the watch, until the function it returns is called.
func (e *Engine) startTimer() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	if e.opts.Mode != Memory {
		running.Go(func() { pprof.Do(ctx, pprof.Labels("perdure", "log-timer"), e.tick) })
	}
	running.Go(func() { pprof.Do(ctx, pprof.Labels("perdure", "log-watch"), e.watch) })
	return func() {
		cancel()
		running.Wait()
	}
}

// tick rests after an interval in which nothing was written, until the next promise.
func (e *Engine) tick(ctx context.Context) {
	every := time.Duration(e.interval.Load())
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	set := func(d time.Duration) {
		if d != every {
			every = d
			ticker.Reset(d)
		}
	}
	for written := uint64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-e.watermark.changed:
			set(time.Duration(e.interval.Load()))
		case <-ticker.C:
			e.lag.beginRound()
			if err := e.note(); err != nil {
				fatal(&e.opts, err)
			}
			e.lag.endRound()
			next := time.Duration(e.interval.Load())
			now := e.disk.written.Load()
			if now == written {
				next = max(next, restEvery)
			}
			written = now
			set(next)
		}
	}
}

// SetSyncInterval changes Options.SyncInterval of a running engine. The next
// sync is one interval from now.
func (e *Engine) SetSyncInterval(interval time.Duration) {
	if e.watermark != nil && interval > 0 {
		e.interval.Store(int64(interval))
		e.watermark.wake()
	}
}
