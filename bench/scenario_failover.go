package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// failover publishes one by one to every cluster. It repeatedly kills, with
// SIGKILL, the server that leads the first cluster. The gap of a kill is the time
// from the last confirmation before it to the first one after it, as the first
// publisher sees them. All messages are consumed and compared with those that were
// published.
func failover(r *run) (*Figures, error) {
	r.load.Sync = true
	l := &ledger{}
	for i := range r.load.Clusters {
		endpoint := numbered(r.load.Endpoint, i)
		g, err := r.consume(endpoint, "", 1)
		if err != nil {
			return nil, err
		}
		g.look = l.look
		for range r.load.Publishers {
			f, err := r.feedTo(endpoint)
			if err != nil {
				return nil, err
			}
			l.number(f)
		}
	}
	p := &probe{last: time.Now()}
	r.feeds[0].noted = func(receipt client.Receipt, began, now time.Time) {
		l.note(receipt)
		p.note(began, now)
	}
	r.start(false, false)
	r.publish(func(f *feed, ctx context.Context) error { return f.oneByOne(ctx, untilOver) })
	from, err := r.begin(r.confirmed)
	if err != nil {
		return nil, err
	}
	r.measuring.Store(true)
	gaps, err := r.killLeaders(p)
	if err != nil {
		return nil, err
	}
	r.measuring.Store(false)
	to, err := r.end(r.confirmed)
	if err != nil {
		return nil, err
	}
	timelines, err := p.finish(r)
	if err != nil {
		return nil, err
	}
	r.over.Store(true)
	r.publishing.Wait()
	r.enter("compare", l.distinct.Load)
	if err := l.await(r); err != nil {
		return nil, err
	}
	f := r.figures(from, to)
	f.Clusters, f.Warmup = r.load.Clusters, r.load.Warmup.Seconds()
	f, err = r.finish(f)
	if err != nil {
		return nil, err
	}
	f.More, f.Timelines = l.more(r.confirmed(), gaps), timelines
	f.More["redelivered"] = float64(r.repeated())
	return f, nil
}

// killLeaders kills leaders, Load.Kills times, and returns the gaps. It restarts each
// server before it kills the next one.
func (r *run) killLeaders(p *probe) ([]time.Duration, error) {
	var gaps []time.Duration
	for i := range r.load.Kills {
		r.enter(fmt.Sprintf("kill %d of %d", i+1, r.load.Kills), r.confirmed)
		if err := r.sleep(r.load.Warmup); err != nil {
			return nil, err
		}
		cluster, err := r.led(r.status)
		if err != nil {
			return nil, err
		}
		gap, err := p.kill(r, cluster.Leader)
		if err != nil {
			return nil, err
		}
		gaps = append(gaps, gap)
		if i+1 == r.load.Kills {
			break
		}
		if err := r.load.Servers.Start(cluster.Leader); err != nil {
			return nil, err
		}
		if err := r.ready(); err != nil {
			return nil, err
		}
	}
	return gaps, nil
}

// ready waits until all servers are ready.
func (r *run) ready() error {
	ctx, cancel := context.WithTimeoutCause(r.ctx, startTimeout, fmt.Errorf("waited %v", startTimeout))
	defer cancel()
	return r.load.Servers.Ready(ctx)
}

// probe watches the confirmations of one publisher that publishes one by one.
type probe struct {
	mu    sync.Mutex
	last  time.Time     // last confirmation
	gone  time.Time     // when the killed process ended; zero if none has
	worst time.Duration // longest time between two confirmations since the kill
	since time.Time     // the first of these two confirmations
	armed bool
	done  chan struct{}

	recorder recorder
}

// note is called with each confirmation.
func (p *probe) note(began, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.armed {
		if wait := now.Sub(p.last); wait > p.worst {
			p.worst, p.since = wait, p.last
		}
		// The dead leader may have sent the answer to an earlier call. Only its
		// successor can answer a later one.
		if !p.gone.IsZero() && began.After(p.gone) {
			p.armed = false
			close(p.done)
		}
	}
	p.last = now
	p.recorder.note(now)
}

// kill kills a server and returns the gap.
func (p *probe) kill(r *run, server string) (time.Duration, error) {
	if err := r.keepCounts(server); err != nil {
		return 0, err
	}
	p.mu.Lock()
	killed := time.Now()
	p.recorder.close(killed)
	p.worst, p.gone, p.armed, p.done = 0, time.Time{}, true, make(chan struct{})
	p.mu.Unlock()
	if err := r.load.Servers.Kill(server); err != nil {
		return 0, err
	}
	p.mu.Lock()
	p.gone = time.Now()
	p.mu.Unlock()
	select {
	case <-p.done:
	case <-r.ctx.Done():
		return 0, context.Cause(r.ctx)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recorder.open = &outage{server: server, killed: killed, gapFrom: p.since, gap: p.worst}
	return p.worst, nil
}

// finish lets the publisher continue until the last timeline is complete, and returns
// all timelines.
func (p *probe) finish(r *run) ([]Timeline, error) {
	var wait time.Duration
	p.mu.Lock()
	if o := p.recorder.open; o != nil {
		wait = time.Until(o.until())
	}
	p.mu.Unlock()
	if err := r.sleep(wait); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recorder.close(time.Now())
	return p.recorder.timelines, nil
}

// ledger compares published with received messages.
type ledger struct {
	mu       sync.Mutex
	ids      []map[uint64]message.ID // by publisher: the id under which each message was received
	twice    int                     // messages that were received under two ids
	distinct atomic.Int64
	stored   atomic.Int64 // resent messages that were already stored
}

// publisherShift leaves room for 2^40 messages of each publisher.
const publisherShift = 40

// number makes a publisher number its messages.
func (l *ledger) number(f *feed) {
	l.ids = append(l.ids, map[uint64]message.ID{})
	first := uint64(f.number-1) << publisherShift
	f.prepare = func(m *message.Message, i int) {
		binary.LittleEndian.PutUint64(m.Body, first|uint64(i))
	}
	f.noted = func(receipt client.Receipt, _, _ time.Time) { l.note(receipt) }
}

func (l *ledger) note(receipt client.Receipt) {
	if receipt.Duplicate {
		l.stored.Add(1)
	}
}

// look records a delivery.
func (l *ledger) look(d client.Delivery, body []byte) error {
	n := binary.LittleEndian.Uint64(body)
	l.mu.Lock()
	defer l.mu.Unlock()
	from := n >> publisherShift
	if from >= uint64(len(l.ids)) {
		return fmt.Errorf("message %v is none of ours", d.ID())
	}
	id, known := l.ids[from][n]
	switch {
	case !known:
		l.ids[from][n] = d.ID()
		l.distinct.Add(1)
	case id != d.ID():
		l.twice++
	}
	return nil
}

// compareTimeout is how long to wait for the next message. After that, missing
// messages count as lost.
const compareTimeout = 10 * time.Second

// await waits until all confirmed messages have arrived, or no more messages
// arrive.
func (l *ledger) await(r *run) error {
	last, since := int64(-1), time.Now()
	for l.distinct.Load() < r.confirmed() {
		if n := l.distinct.Load(); n != last {
			last, since = n, time.Now()
		}
		if time.Since(since) > compareTimeout {
			return nil // more reports the missing ones as lost
		}
		if err := r.sleep(readyPoll); err != nil {
			return err
		}
	}
	return nil
}

// more returns the results of the comparison and of the kills.
func (l *ledger) more(confirmed int64, gaps []time.Duration) map[string]float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := map[string]float64{
		"kills": float64(len(gaps)), "lost": float64(max(0, confirmed-l.distinct.Load())),
		"duplicates": float64(l.twice), "resent_and_stored": float64(l.stored.Load()),
	}
	var ms []float64
	for _, gap := range gaps {
		ms = append(ms, inMillis(gap))
	}
	if len(ms) > 0 {
		m["gap_ms_min"], m["gap_ms_p50"], m["gap_ms_max"] = slices.Min(ms), Median(ms), slices.Max(ms)
	}
	return m
}

// led returns the status of the load's cluster as soon as it has a leader. Leadership may be moving
// at any moment, and a server that has just started gets its share.
func (r *run) led(status func(context.Context) (*client.Status, error)) (*client.ClusterStatus, error) {
	for began := time.Now(); time.Since(began) < startTimeout; {
		s, err := status(r.ctx)
		if err != nil {
			return nil, err
		}
		if c := clusterOf(s, r.load.Endpoint); c != nil && c.Leader != "" {
			return c, nil
		}
		if err := r.sleep(readyPoll); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("the cluster has had no leader for %v; see the logs of the servers", startTimeout)
}
