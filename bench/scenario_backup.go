package bench

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client/admin"
)

// turns is how often the scenario measures without and with a running backup. It
// alternates between them, so that other work on the machine affects both.
const turns = 3

// backup publishes while a backlog is pending. For half of the time it also makes
// one backup after the other. The difference between the halves is the cost of
// backups.
func backup(r *run) (*Figures, error) {
	if err := r.fill(r.load.backlog()); err != nil {
		return nil, err
	}
	b := &backingUp{r: r}
	if err := b.find(); err != nil {
		return nil, err
	}
	for _, f := range r.feeds {
		f.hold = b.pacing()
	}
	r.publishUntilOver()
	r.enter("warm-up", r.confirmed)
	if err := r.sleep(r.load.Warmup); err != nil {
		return nil, err
	}
	from, err := r.begin(r.confirmed)
	if err != nil {
		return nil, err
	}
	r.measuring.Store(true)
	for range turns {
		for _, with := range []bool{false, true} {
			if err := b.turn(with); err != nil {
				return nil, err
			}
		}
	}
	r.measuring.Store(false)
	to, err := r.end(r.confirmed)
	if err != nil {
		return nil, err
	}
	f := r.figures(from, to)
	f.Warmup, f.Duration = r.load.Warmup.Seconds(), r.load.Duration.Seconds()
	f.Rate, f.Backlog, f.More = r.load.Rate, r.load.backlog(), b.figures()
	return r.finish(f)
}

// backingUp is the state and the result of a backup scenario.
type backingUp struct {
	r       *run
	admin   *admin.Client
	cluster string
	number  atomic.Int64 // of turns
	rates   [2]float64   // messages a second without and with backups; sums over the turns
	backups float64
	seconds float64 // of backups
	bytes   atomic.Int64
}

// find finds the cluster that gets the load.
func (b *backingUp) find() (err error) {
	if b.admin, err = b.r.admin(); err != nil {
		return err
	}
	status, err := b.admin.Status(b.r.ctx)
	if err != nil {
		return err
	}
	c := clusterOf(status, b.r.load.Endpoint)
	if c == nil {
		return fmt.Errorf("no cluster has a store %s", b.r.load.Endpoint)
	}
	b.cluster = c.Name
	return nil
}

// pacing limits a publisher to its share of the rate. If a turn falls behind, the
// next one does not make up for it.
func (b *backingUp) pacing() func(context.Context) error {
	rate := float64(b.r.load.Rate) / float64(len(b.r.feeds)) / holdEvery
	var pace *Pacer
	seen := int64(-1)
	return func(ctx context.Context) error {
		if n := b.number.Load(); n != seen {
			pace, seen = NewPacer(rate, time.Now()), n
		}
		_, err := pace.Wait(ctx)
		return err
	}
}

// turn measures for a while. It lasts at least until a message is confirmed, and with backups
// until one is complete.
func (b *backingUp) turn(with bool) error {
	ctx, over := context.WithCancel(b.r.ctx)
	done, whole := make(chan error, 1), make(chan struct{})
	phase, at := "without", 0
	if with {
		phase, at = "with a backup", 1
		go func() { done <- b.again(ctx, whole) }()
	} else {
		done <- nil
	}
	b.number.Add(1)
	before, began := b.r.confirmed(), time.Now()
	b.r.enter(phase, func() int64 { return b.r.confirmed() - before })
	err := b.r.sleep(b.r.load.Duration / (2 * turns))
	for err == nil && b.r.confirmed() == before {
		err = b.r.sleep(time.Millisecond)
	}
	if with && err == nil {
		select {
		case <-whole:
		case err = <-done:
			done <- nil
		}
	}
	b.rates[at] += float64(b.r.confirmed()-before) / time.Since(began).Seconds()
	over()
	if e := <-done; err == nil {
		err = e
	}
	return err
}

// again makes one backup after the other, and closes whole after the first. It is not
// an error if the turn ends during a backup.
func (b *backingUp) again(ctx context.Context, whole chan<- struct{}) error {
	for first := true; ; first = false {
		began := time.Now()
		_, err := b.admin.SaveCluster(ctx, b.cluster, admin.SaveRequest{Online: true, Out: func() (io.Writer, error) { return counted{&b.bytes}, nil }})
		b.seconds += time.Since(began).Seconds()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		b.backups++
		if first {
			close(whole)
		}
	}
}

func (b *backingUp) figures() map[string]float64 {
	without, with := b.rates[0]/turns, b.rates[1]/turns
	return map[string]float64{
		"without_msgs_per_s": rounded(without), "with_msgs_per_s": rounded(with), "cost_percent": rounded(100 * ratio(without-with, without)),
		"backups": b.backups, "backup_mb": rounded(float64(b.bytes.Load()) / 1e6), "backup_s": rounded(b.seconds),
	}
}

// counted counts the bytes written to it.
type counted struct{ n *atomic.Int64 }

func (c counted) Write(b []byte) (int, error) {
	c.n.Add(int64(len(b)))
	return len(b), nil
}
