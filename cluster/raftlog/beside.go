package raftlog

import (
	"context"
	"runtime/pprof"
	"sync"
	"sync/atomic"

	"github.com/perdure/perdure/cluster"
)

const (
	// besideBytes is the size from which a checkpoint is written beside its group. A smaller one
	// takes a few milliseconds.
	besideBytes = 1 << 20
	// maxBeside bounds the bytes of the checkpoints that wait. Above it, their groups wait for the disk.
	maxBeside = 256 << 20
	// leastBeside is what each job counts for at least, and mostBeside at most. So the jobs are few,
	// and the largest one leaves room for others.
	leastBeside = maxBeside / 4096
	mostBeside  = maxBeside / 4
)

// beside writes the large checkpoints of an engine, one after the other, while their groups continue.
// Later appends overtake such a checkpoint, which does no harm: a lost checkpoint is made again from
// the log. While beside is busy, all checkpoints and captures pass through it. So they keep their
// order, and no turn waits for the locks that it holds.
//
// Its goroutine runs only while there are jobs. The zero value is ready.
type beside struct {
	// writing says that a checkpoint is being written. One that waits for an append does not count:
	// on a full disk, that append waits for the engine to tidy.
	writing atomic.Bool

	mu    sync.Mutex
	jobs  []besideJob // the first one is under way
	bytes uint64      // of jobs
}

type besideJob struct {
	run   func()
	bytes uint64
	done  chan struct{}
}

// busy reports whether a job is under way.
func (b *beside) busy() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.jobs) > 0
}

// add queues a job, and returns a channel that is closed after it. It waits while too much is queued.
func (b *beside) add(bytes uint64, run func()) <-chan struct{} {
	job := besideJob{run, min(max(bytes, leastBeside), mostBeside), make(chan struct{})}
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.bytes+job.bytes > maxBeside {
		first := b.jobs[0].done
		b.mu.Unlock()
		<-first
		b.mu.Lock()
	}
	b.jobs, b.bytes = append(b.jobs, job), b.bytes+job.bytes
	if len(b.jobs) == 1 {
		go pprof.Do(context.Background(), pprof.Labels("perdure", "log-checkpoint"), func(context.Context) { b.work(job.run) })
	}
	return job.done
}

// work runs the first job, and then the others.
func (b *beside) work(run func()) {
	for run != nil {
		run()
		b.mu.Lock()
		close(b.jobs[0].done)
		b.bytes -= b.jobs[0].bytes
		b.jobs[0] = besideJob{}
		if b.jobs, run = b.jobs[1:], nil; len(b.jobs) > 0 {
			run = b.jobs[0].run
		}
		b.mu.Unlock()
	}
}

// wait waits for the jobs that are queued now.
func (b *beside) wait() {
	b.mu.Lock()
	if len(b.jobs) == 0 {
		b.mu.Unlock()
		return
	}
	last := b.jobs[len(b.jobs)-1].done
	b.mu.Unlock()
	<-last
}

// checkpointBeside queues a checkpoint. It must have no hard state, which would replace a later one.
func (l *Log) checkpointBeside(c *change, bytes uint64) {
	e := l.engine
	// It waits for the pending appends. Otherwise it could survive a crash that they do not.
	appended := make(chan struct{})
	if e.queue != nil && l.pending.Load() > 0 {
		l.pending.Add(1)
		e.queue.add(&change{log: l, group: l.group, done: func(bool) { close(appended) }}, true)
	} else {
		close(appended)
	}
	e.beside.add(bytes*uint64(e.opts.Divisor), func() {
		<-appended
		e.beside.writing.Store(true)
		defer e.beside.writing.Store(false)
		e.shelf.commit([]*change{c}, e.opts.Mode == Async)
	})
}

// lateCapture is a capture that is pinned when the checkpoints before it are written. Its methods wait
// for that.
type lateCapture struct {
	pinned  <-chan struct{}
	capture cluster.Capture
	err     error
}

func (l *Log) captureBeside() *lateCapture {
	c := new(lateCapture)
	c.pinned = l.engine.beside.add(0, func() { c.capture, c.err = l.capture() })
	return c
}

// Applied returns 0 if the capture has failed. Pages and Entries then return the error.
func (c *lateCapture) Applied() uint64 {
	if <-c.pinned; c.err != nil {
		return 0
	}
	return c.capture.Applied()
}

func (c *lateCapture) Pages(yield func(key, value []byte) error) error {
	return c.PagesWith(nil, yield)
}

func (c *lateCapture) PagesWith(prefix []byte, yield func(key, value []byte) error) error {
	if <-c.pinned; c.err != nil {
		return c.err
	}
	return c.capture.PagesWith(prefix, yield)
}

func (c *lateCapture) Entries(live []cluster.Range, yield func(index uint64, data []byte) error) error {
	if <-c.pinned; c.err != nil {
		return c.err
	}
	return c.capture.Entries(live, yield)
}

func (c *lateCapture) Close() error {
	if <-c.pinned; c.err != nil {
		return nil
	}
	return c.capture.Close()
}
