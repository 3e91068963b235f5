package dispatch

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/message"
)

// A worker is a program that takes messages of a durable. The Dispatcher keeps its workers for operators only: no delivery depends on them.
//
// A worker over HTTP has no stream whose end would show its own. So it counts while it waits or has a lease, and for WorkerLinger
// after its last call. It stops counting at once if its last waiting take breaks.

const (
	// MaxWorkers bounds the workers of a durable. Further ones are served, and their leases have no worker.
	MaxWorkers = 1 << 15
	// WorkerLinger bridges the time between two calls of a worker, in ns.
	WorkerLinger = 10e9
	// sweepStep is the least time between two searches for silent workers.
	sweepStep = 1e9
)

// Caller describes the program behind a call.
type Caller struct {
	ID             uint64
	Name, Address  string
	User, Endpoint string // of the stream that has carried the call
	Gateway        bool   // that stream is not its own
	Brief          bool   // it does not count between its calls
}

// callerKey keeps a user from acting as the worker of another one.
type callerKey struct {
	id   uint64
	user string
}

// Workers has the workers of a Dispatcher. Times are in the clock of Next, unless they are called wall.
type Workers struct {
	byKey  map[callerKey]*Worker
	recent []*Worker // that linger, or did so at the last sweep
	count  uint64
	leases int // of all workers
	now    int64
	due    int64 // of the next sweep; 0 if none is recent
}

// Worker is an entry of Workers. The methods of a nil Worker do nothing.
type Worker struct {
	Caller
	Since, Called int64 // wall: its first and its last call

	of      *Workers
	waiting int   // takes without an answer
	streams int   // of its own
	leases  int   // that hold messages
	until   int64 // when it stops lingering; 0 if it does not
	broken  bool  // its last waiting take ended without an answer, and it has not called since
	recent  bool  // it is in that list
	counts  bool
}

// Count returns how many workers there are, without those that have gone.
func (all *Workers) Count() uint64 { return all.count }

// Working is Workers.Count, but at least 1 while a lease has no worker. A new leader learns that worker from its next call.
func (d *Dispatcher) Working() uint64 {
	return max(d.Workers.count, uint64(min(1, d.leases-d.Workers.leases)))
}

// Deadline returns when Sweep has something to do, or 0.
func (all *Workers) Deadline() int64 { return all.due }

// Hear notes a call, and returns its worker. That is nil without a caller, or if the table is full.
// The worker must get a take or a lease before the next call of a method.
func (all *Workers) Hear(c *Caller, now, wall int64) *Worker {
	if c == nil {
		return nil
	}
	key := callerKey{c.ID, c.User}
	w := all.byKey[key]
	if w == nil {
		if len(all.byKey) >= MaxWorkers {
			return nil
		}
		if all.byKey == nil {
			all.byKey = map[callerKey]*Worker{}
		}
		w = &Worker{Since: wall, of: all}
		all.byKey[key] = w
	}
	w.Caller, w.Called, all.now = *c, wall, now
	w.alive()
	return w
}

// Sweep forgets the workers that have been silent for too long.
func (all *Workers) Sweep(now int64) {
	if all.now = now; all.due == 0 || now < all.due {
		return
	}
	all.due = 0
	all.recent = slices.DeleteFunc(all.recent, func(w *Worker) bool {
		if now < w.until {
			all.due = min(cmp.Or(all.due, w.until), w.until)
			return false
		}
		w.until, w.recent = 0, false
		w.review()
		return true
	})
	if all.due != 0 {
		all.due = max(all.due, now+sweepStep)
	}
}

// alive notes a sign of life. The caller reviews the worker.
func (w *Worker) alive() {
	all := w.of
	if w.broken = false; w.Brief {
		return
	}
	if w.until = all.now + WorkerLinger; !w.recent {
		w.recent, all.recent, all.due = true, append(all.recent, w), cmp.Or(all.due, w.until)
	}
}

// review counts a worker or stops that, and forgets it when nothing refers to it.
func (w *Worker) review() {
	counts := w.waiting+w.streams > 0 || !w.broken && (w.leases > 0 || w.until != 0)
	if counts && !w.counts {
		w.of.count++
	} else if !counts && w.counts {
		w.of.count--
	}
	if w.counts = counts; !counts && w.leases == 0 && !w.recent {
		delete(w.of.byKey, callerKey{w.ID, w.User})
	}
}

// Wait notes a take, until Answer.
func (w *Worker) Wait() {
	if w != nil {
		w.waiting++
		w.review()
	}
}

// Answer ends a take. abandoned says that the worker has not waited for its answer.
func (w *Worker) Answer(abandoned bool) {
	if w == nil {
		return
	}
	if w.waiting--; !abandoned {
		w.alive()
	} else if w.waiting == 0 { // if it only stops, its last settlements must not make it linger
		w.broken, w.Brief, w.until = true, true, 0
	}
	w.review()
}

// Streams adds to the number of open streams that the worker has itself.
func (w *Worker) Streams(n int) {
	if w != nil {
		w.streams += n
		w.review()
	}
}

// lent adds to the number of its leases.
func (w *Worker) lent(n int) {
	if w != nil {
		w.leases, w.of.leases = w.leases+n, w.of.leases+n
		w.review()
	}
}

// Assign names the worker of a new lease.
func (d *Dispatcher) Assign(lease uint64, w *Worker) {
	d.subs[d.slots[lease]].worker = w
	w.lent(1)
}

// Called notes a settlement as a call of the worker of its lease, because any connection may carry it. The record names no
// worker, so a restored lease has none. Then it returns false.
func (d *Dispatcher) Called(lease uint64, now, wall int64) (known bool) {
	slot, ok := d.slots[lease]
	if !ok || !d.subs[slot].lease {
		return true
	}
	w := d.subs[slot].worker
	if w != nil {
		w.Called, d.Workers.now = wall, now
		w.alive()
		w.review()
	}
	return w != nil
}

// WorkerState describes a worker at one moment.
type WorkerState struct {
	Caller
	Since, Called int64
	State         string // waiting, working, idle or gone; unknown for the leases without a worker
	Leases, Held  uint64
	Oldest        message.ID // of the held messages
}

// ListWorkers returns the workers that count or have leases, in no order. One further entry has the leases without a worker, if there are any.
func (d *Dispatcher) ListWorkers() (list []WorkerState) {
	at, unknown := make(map[*Worker]int, len(d.Workers.byKey)), d.leases-d.Workers.leases
	for _, w := range d.Workers.byKey {
		if w.counts || w.leases > 0 {
			at[w] = len(list)
			list = append(list, WorkerState{Caller: w.Caller, Since: w.Since, Called: w.Called, State: w.state(), Leases: uint64(w.leases)})
		}
	}
	if d.leases == 0 {
		return list
	}
	if unknown > 0 {
		at[nil], list = len(list), append(list, WorkerState{State: "unknown", Leases: uint64(unknown)})
	}
	d.claims.each(0, lastID, func(c span) {
		if c.state == held && d.subs[c.slot].lease {
			w := &list[at[d.subs[c.slot].worker]]
			w.Held, w.Oldest = w.Held+c.size(), cmp.Or(w.Oldest, c.first)
		}
	})
	return list
}

func (w *Worker) state() string {
	switch {
	case !w.counts:
		return "gone"
	case w.waiting > 0:
		return "waiting"
	case w.leases > 0:
		return "working"
	}
	return "idle"
}
