package bench

import (
	"context"
	"fmt"
	"os"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// usagePoll is how often the memory of the servers is sampled.
const usagePoll = 200 * time.Millisecond

// run is one run of a scenario: its clients, its goroutines, and their common state.
type run struct {
	load   Load
	ctx    context.Context // ends when an error has occurred
	cancel context.CancelCauseFunc
	base   time.Time // bodies carry the time since then

	feeds     []*feed
	groups    []*group
	measuring atomic.Bool // times are recorded
	received  atomic.Bool // a time to receive has been recorded
	over      atomic.Bool // publishers stop
	peak      atomic.Int64

	publishing sync.WaitGroup
	consuming  sync.WaitGroup
	watching   sync.WaitGroup
	watched    context.CancelFunc

	asking   *admin.Client // see admin
	counters counters

	mu      sync.Mutex
	clients []*client.Client
	phase   string
	since   time.Time
	counted func() int64
}

func newRun(ctx context.Context, l Load) *run {
	r := &run{load: l, base: time.Now(), phase: "connect", since: time.Now(), counted: uncounted}
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	var watching context.Context
	watching, r.watched = context.WithCancel(r.ctx)
	r.watching.Go(func() { r.watch(watching) })
	return r
}

// close ends all goroutines, and waits for them.
func (r *run) close() {
	r.over.Store(true)
	r.watched()
	r.watching.Wait()
	r.cancel(nil)
	r.publishing.Wait()
	r.consuming.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	var closing sync.WaitGroup
	for _, c := range r.clients {
		closing.Go(func() { _ = c.Close(ctx) }) // errors of the clients are already known
	}
	closing.Wait()
}

// connect returns a client that close closes.
func (r *run) connect(name string) (*client.Client, error) {
	c, err := r.load.Connect(r.ctx, name)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clients = append(r.clients, c)
	return c, nil
}

// fail ends the run, unless it has ended.
func (r *run) fail(err error) {
	if err != nil {
		r.cancel(err)
	}
}

// enter begins a phase with a name. counted returns how many messages the phase has
// done.
func (r *run) enter(phase string, counted func() int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.phase, r.since, r.counted = phase, time.Now(), counted
}

// uncounted is the count of a phase without messages.
func uncounted() int64 { return 0 }

// watch samples the servers' memory, and reports the progress.
func (r *run) watch(ctx context.Context) {
	told, last := time.Now(), int64(0)
	lastPhase := ""
	repeat(ctx, usagePoll, func(time.Time) {
		r.noteMemory()
		if r.load.Progress == nil || time.Since(told) < time.Second {
			return
		}
		r.mu.Lock()
		phase, since, now := r.phase, r.since, r.counted()
		r.mu.Unlock()
		if phase != lastPhase {
			lastPhase, last = phase, 0
			told = since
		}
		r.load.Progress(Progress{
			Phase: phase, Elapsed: time.Since(since), Messages: now,
			MsgsPerSec: ratio(float64(now-last), time.Since(told).Seconds()),
		})
		told, last = time.Now(), now
	})
}

func (r *run) noteMemory() {
	if r.load.Usage == nil {
		return
	}
	u, err := r.load.Usage()
	r.fail(err)
	r.peak.Store(max(r.peak.Load(), u.RSS))
}

// begin returns the state of the counters before a measurement. count may be nil. begin
// reads the clock last, and end reads it first, so the time does not include asking the
// servers. The servers' counters have their own number of messages.
func (r *run) begin(count func() int64) (m moment, err error) {
	if err := r.ask(&m, count); err != nil {
		return m, err
	}
	if err := r.use(&m); err != nil {
		return m, err
	}
	m.look(count)
	return m, nil
}

// end returns the state of the counters after a measurement.
func (r *run) end(count func() int64) (m moment, err error) {
	m.look(count)
	if err := r.use(&m); err != nil {
		return m, err
	}
	return m, r.ask(&m, count)
}

// ask records the servers' counters, and the number of messages at that moment.
func (r *run) ask(m *moment, count func() int64) (err error) {
	m.counts, m.counted, err = r.count(r.ctx)
	if count != nil {
		m.when = count()
	}
	return err
}

// look records the time, and the number of finished messages.
func (m *moment) look(count func() int64) {
	m.at = time.Now()
	if count != nil {
		m.messages = count()
	}
}

// use records what the processes have used.
func (r *run) use(m *moment) (err error) {
	m.clients, _ = ProcessCPU(os.Getpid()) // 0 on systems where it is unknown
	own, _ := ProcessUsage(os.Getpid())    // the same
	m.clientSwitches, m.clientAllocs = own.Switches, allocated()
	if r.load.Usage == nil {
		return nil
	}
	if m.servers, err = r.load.Usage(); err == nil {
		r.peak.Store(max(r.peak.Load(), m.servers.RSS))
	}
	return err
}

// allocated returns how many objects this process has allocated, tiny ones included.
func allocated() uint64 {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:objects"}, {Name: "/gc/heap/tiny/allocs:objects"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() + samples[1].Value.Uint64()
}

// overtime is how long a measurement goes on if nothing was done in its duration.
const overtime = 5 * time.Second

// window waits for the warm-up and then for the duration of the running load, and
// returns the figures of the duration. count returns how many messages are done.
func (r *run) window(count func() int64) (*Figures, error) {
	from, to, err := r.span(count, len(r.groups) > 0 && len(r.feeds) > 0 && r.feeds[0].stamped)
	if err != nil {
		return nil, err
	}
	return r.windowFigures(from, to), nil
}

// span waits as window does, and returns the moments before and after the duration. timed
// says that the load records times to receive.
func (r *run) span(count func() int64, timed bool) (from, to moment, err error) {
	r.enter("warm-up", count)
	if err := r.sleep(r.load.Warmup); err != nil {
		return from, to, err
	}
	if from, err = r.begin(count); err != nil {
		return from, to, err
	}
	before := from.messages
	r.enter(PhaseMeasure, func() int64 { return count() - before })
	r.measuring.Store(true)
	if err := r.sleep(r.load.Duration); err != nil {
		return from, to, err
	}
	// On a busy machine, a short measurement may pass before the first message does.
	for end := time.Now().Add(overtime); (count() == before || timed && !r.received.Load()) && time.Now().Before(end); {
		if err := r.sleep(readyPoll); err != nil {
			return from, to, err
		}
	}
	r.measuring.Store(false)
	if to, err = r.end(count); err == nil && to.messages == before {
		err = fmt.Errorf("nothing was done within %v; measure for longer", r.load.Duration)
	}
	return from, to, err
}

// windowFigures returns the figures of a span.
func (r *run) windowFigures(from, to moment) *Figures {
	f := r.figures(from, to)
	f.Warmup, f.Duration = r.load.Warmup.Seconds(), r.load.Duration.Seconds()
	return f
}

// figures returns the figures for the time between two moments, without percentiles.
func (r *run) figures(from, to moment) *Figures {
	l := &r.load
	f := &Figures{
		Scenario: l.Scenario, Size: l.Size, Publishers: l.Publishers, Window: l.Window, Batch: l.Batch,
		Together: l.Together, Sync: l.Sync, Workers: l.Workers, Prefetch: l.Prefetch, Fast: l.Fast, TLS: l.TLS, PeakAnon: r.peak.Load(),
	}
	if l.Sync || l.Together > 0 {
		f.Window, f.Batch = 0, 0 // they do not apply: each call waits for its confirmation
	}
	if l.Servers != nil {
		f.Servers = len(l.Servers.Names())
	}
	f.RoundTrip = l.RoundTrip.Microseconds()
	f.rates(from, to)
	return f
}

// finish stops the publishers, waits until all their messages are confirmed, and merges
// the recorded times.
func (r *run) finish(f *Figures) (*Figures, error) {
	r.over.Store(true)
	r.publishing.Wait()
	if err := context.Cause(r.ctx); err != nil {
		return nil, err
	}
	if r.load.Servers == nil && len(r.groups) > 0 {
		if err := r.leaveNothing(); err != nil {
			return nil, err
		}
	}
	r.cancelConsumers()
	r.collect(f)
	return f, nil
}

func (r *run) cancelConsumers() {
	for _, g := range r.groups {
		g.stop()
	}
	r.consuming.Wait()
}

// collect merges the times of all publishers and subscribers. They must have ended.
func (r *run) collect(f *Figures) {
	if len(r.feeds) > 0 {
		f.Times = newTimes()
	}
	for _, feed := range r.feeds {
		f.Times.Merge(feed.times)
		f.Interested = f.Interested || feed.receipt.Interested
		f.Durability = feed.receipt.Durability.String()
	}
	for _, g := range r.groups {
		for _, w := range g.workers {
			if w.times.TotalCount() == 0 {
				continue
			}
			if f.ReceiveTimes == nil {
				f.ReceiveTimes = newTimes()
			}
			f.ReceiveTimes.Merge(w.times)
		}
	}
	f.percentiles()
}

// sleep waits for d, or until the run ends.
func (r *run) sleep(d time.Duration) error { return sleep(r.ctx, d) }

// sleep waits for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// repeat calls do at intervals until ctx ends.
func repeat(ctx context.Context, every time.Duration, do func(now time.Time)) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			do(now)
		}
	}
}
