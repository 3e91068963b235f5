package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// meter counts messages and records their times. Its methods may be called from several
// goroutines.
type meter struct {
	messages atomic.Int64
	timed    atomic.Bool

	mu    sync.Mutex
	times []time.Duration
}

// time records a time during the measurement.
func (m *meter) time(d time.Duration) {
	if !m.timed.Load() {
		return
	}
	m.mu.Lock()
	m.times = append(m.times, d)
	m.mu.Unlock()
}

// untimed reports whether no time has been recorded.
func (m *meter) untimed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.times) == 0
}

// measure waits for the warm-up and then for the measured time of a running load, and
// returns the figures. servers has the process ids of the servers.
func (m *meter) measure(ctx context.Context, l load, servers []int) (ratio.Figures, error) {
	return m.measureWith(ctx, l, func() (bench.Usage, error) { return bench.ProcessUsage(servers...) })
}

// measureWith is measure with a function that returns what the servers have used.
func (m *meter) measureWith(ctx context.Context, l load, usage func() (bench.Usage, error)) (ratio.Figures, error) {
	if err := wait(ctx, l.warm); err != nil {
		return nil, err
	}
	before, err := usage()
	if err != nil {
		return nil, err
	}
	first, began := m.messages.Load(), time.Now()
	m.timed.Store(true)
	if err := wait(ctx, l.time); err != nil {
		return nil, err
	}
	// On a busy machine, a short measurement may end before the first message has passed.
	for (m.messages.Load() == first || (l.oneByOne || l.rate > 0 || l.pattern != nil) && m.untimed()) && time.Since(began) < time.Minute {
		if err := wait(ctx, l.time); err != nil {
			return nil, err
		}
	}
	m.timed.Store(false)
	n, took := m.messages.Load()-first, time.Since(began)
	after, err := usage()
	if err != nil {
		return nil, err
	}
	if n == 0 {
		return nil, errors.New("nothing was done while the clock ran")
	}
	f := figures(l, n, took, before, after)
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.times) > 0 {
		f[ratio.P50], f[ratio.P99] = ratio.Quantile(m.times, 0.50), ratio.Quantile(m.times, 0.99)
	}
	var curve []bench.Percentile
	for _, percent := range bench.CurvePercents(int64(len(m.times))) {
		curve = append(curve, bench.Percentile{Percent: percent, Time: ratio.Quantile(m.times, percent/100)})
	}
	f.SetCurve(curve)
	return f, nil
}

// figures computes the figures of n messages from the time that they took, and from
// what the servers have used.
func figures(l load, n int64, took time.Duration, before, after bench.Usage) ratio.Figures {
	rate := float64(n) / took.Seconds()
	return ratio.Figures{
		ratio.MsgsPerSecond: rate,
		ratio.MBPerSecond:   rate * float64(l.Size) / 1e6,
		ratio.CPU:           (after.CPU - before.CPU).Seconds() * 1e6 / float64(n),
		ratio.Written:       float64(after.Written-before.Written) / float64(after.Servers) / (float64(n) * float64(l.Size)),
	}
}
