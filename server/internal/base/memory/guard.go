package memory

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/heap"
)

const (
	// The guard looks again before the fastest publishers, in bytes for each millisecond, could reach the next stage.
	fastestGrowth               = 2 << 20
	shortestPause, longestPause = 25 * time.Millisecond, time.Second

	// surveyEvery spaces the estimates of stores. A server below keysFrom makes none.
	surveyEvery = time.Second

	// collectEvery spaces the collections that show whether memory was freed. An idle process would collect only every two minutes.
	collectEvery = 2 * time.Second
	// After a collection the guard rests so many times as long: urgentRest if a refusal depends on the next one, otherwise calmRest.
	urgentRest, calmRest = 10, 100
)

// Heap is the memory of a process. Its methods may be called concurrently.
type Heap interface {
	Measure() heap.Use
	// Collect blocks until the garbage is collected.
	Collect()
}

// ProcessHeap is the Heap of this process.
type ProcessHeap struct{}

// Measure implements [Heap].
func (ProcessHeap) Measure() heap.Use { return heap.Measure() }

// Collect implements [Heap].
func (ProcessHeap) Collect() { runtime.GC() }

// Guard judges the memory of one server. The zero value is switched off. Set the fields before the first call.
// The methods may then be called concurrently.
type Guard struct {
	Limit Limit
	Heap  Heap

	shortage atomic.Pointer[Shortage]
	report   atomic.Pointer[Report]
	copies   atomic.Uint64 // bytes that Reserve has given out
}

// Shortage returns what this server demands now. It returns nil if it demands nothing, and if the guard only warns.
func (g *Guard) Shortage() *Shortage { return g.shortage.Load() }

// Report returns the result of the last look, or nil.
func (g *Guard) Report() *Report { return g.report.Load() }

// Server is what a Guard needs of its server.
type Server struct {
	Name   string
	Events *eventlog.Ring
	// Survey estimates the stores on this server. The guard owns the result.
	Survey func(context.Context) []Store
	// Changed is called when [Guard.Shortage] has a new result. It must not block.
	Changed func()
}

// watch is the state of [Guard.Run].
type watch struct {
	*Guard
	server Server

	stage               Stage
	stores              []Store // the largest first
	keys                uint64  // for Shortage.Keys
	surveyed, collected time.Time
	collecting          time.Duration // how long the last collection took
}

// Run watches the memory until ctx ends.
func (g *Guard) Run(ctx context.Context, s Server) {
	if g.Limit.Bytes == 0 {
		return
	}
	w := &watch{Guard: g, server: s}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		use := w.look(ctx)
		if w.collects(use) {
			w.collect()
			use = w.look(ctx)
		}
		timer.Reset(w.pause(use.Live))
	}
}

func (w *watch) collect() {
	began := time.Now()
	w.Heap.Collect()
	w.collected, w.collecting = time.Now(), time.Since(began)
}

// measure returns the use. A collection counts all that was allocated while it ran, so a second one must confirm
// the first refusal, and its extension to all stores. A greater leap cannot wait for that.
func (w *watch) measure() heap.Use {
	use := w.Heap.Measure()
	next := w.Limit.stage(w.stage, use.Live)
	if w.Limit.Enforced && (w.stage < Short && next == Short || w.stage == Short && next == Full) {
		w.collect()
		return w.Heap.Measure()
	}
	return use
}

// look measures the memory, and acts on the result.
func (w *watch) look(ctx context.Context) heap.Use {
	use, was := w.measure(), w.stage
	w.stage = w.Limit.stage(was, use.Live)
	if w.stage == Enough && (use.Live < w.Limit.percent(keysFrom) || !w.Limit.Enforced) {
		w.stores, w.keys = nil, 0
	} else if w.stage > was || time.Since(w.surveyed) >= surveyEvery {
		w.demand() // the survey waits for busy groups
		w.stores, w.surveyed = w.server.Survey(ctx), time.Now()
		slices.SortFunc(w.stores, func(a, b Store) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.ID, b.ID)) })
		w.keys = w.Limit.keysOfStore(w.stage, w.stores)
	}
	r := &Report{Stage: w.stage, Used: use.Live, server: w.server.Name, limit: w.Limit, stores: w.stores}
	before := w.report.Swap(r)
	w.demand()
	r.announce(before, w.server.Events)
	return use
}

// demand replaces the shortage if it has changed.
func (w *watch) demand() {
	var next *Shortage
	if w.Limit.Enforced && (w.stage > Enough || w.keys > 0) {
		next = &Shortage{Stage: w.stage, Keys: w.keys}
		for _, s := range w.Limit.large(w.stores) {
			next.Large = append(next.Large, s.ID)
		}
		slices.Sort(next.Large)
	}
	last := w.Shortage()
	if last == next || last != nil && next != nil && last.Stage == next.Stage && last.Keys == next.Keys && slices.Equal(last.Large, next.Large) {
		return
	}
	w.shortage.Store(next)
	w.server.Changed()
}

// collects reports whether the guard needs a collection, because the last one may be outdated.
func (w *watch) collects(use heap.Use) bool {
	rested, enforces := time.Since(w.collected), w.Limit.Enforced
	switch {
	case enforces && w.Limit.stage(w.stage, use.WithGarbage) > max(w.stage, Low):
		return rested >= urgentRest*w.collecting
	case enforces && w.stage >= Short:
		return rested >= max(collectEvery, urgentRest*w.collecting)
	}
	return w.Limit.Enforced && w.stage >= Low && rested >= max(collectEvery, calmRest*w.collecting)
}

// pause returns the time until the next look.
func (w *watch) pause(used uint64) time.Duration {
	if !w.Limit.Enforced || w.stage == Exhausted {
		return longestPause
	}
	next := w.Limit.percent(begins[w.stage+1])
	milliseconds := min((max(next, used)-used)/fastestGrowth, uint64(longestPause.Milliseconds()))
	return max(shortestPause, time.Duration(milliseconds)*time.Millisecond)
}
