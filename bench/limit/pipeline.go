package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/bench/internal/delay"
	"github.com/perdure/perdure/bench/limit/child"
	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// setup is one way to run the pipeline.
type setup struct {
	files  string
	size   int64 // of a file that is overwritten, in bytes
	rounds int   // of an everyday load that may be on their way; 0 for other loads
}

func (s setup) String() string {
	if s.rounds > 0 {
		return fmt.Sprintf("%s, rounds %d", s.files, s.rounds)
	}
	return s.files
}

// pipeline is three running servers of this program.
type pipeline struct {
	servers []*child.Child // A is the last
	apart   *delay.Proxies
	address string // of A
	dir     string
}

// startPipeline starts the servers for a load, and waits until they are ready.
func startPipeline(ctx context.Context, s setup, l load) (_ *pipeline, err error) {
	p := &pipeline{apart: delay.New(l.Distance())}
	defer func() {
		if err != nil {
			p.stop()
		}
	}()
	if p.dir, err = os.MkdirTemp("", "perdure-limit-"); err != nil {
		return nil, err
	}
	start := func(name string, more ...string) (string, error) {
		args := []string{serveWord, "-file", filepath.Join(p.dir, name),
			"-files", s.files, fmt.Sprintf("-size=%d", s.size), fmt.Sprintf("-sync=%v", l.Durability == durabilitySync)}
		c, out, err := child.Start(os.Stderr, append(args, more...)...)
		if err != nil {
			return "", err
		}
		p.servers = append(p.servers, c)
		return child.Line(ctx, out)
	}
	var followers []string
	for _, name := range []string{"b", "c"} {
		address, err := start(name)
		if err == nil {
			address, err = p.apart.Before(address)
		}
		if err != nil {
			return nil, err
		}
		followers = append(followers, address)
	}
	p.address, err = start("a", "-followers", strings.Join(followers, ","), fmt.Sprintf("-rounds=%d", s.rounds))
	return p, err
}

// stop kills the servers and removes their files.
func (p *pipeline) stop() {
	slices.Reverse(p.servers) // A first, because it ends when a follower does
	for _, s := range p.servers {
		s.Stop()
	}
	p.apart.Close()
	_ = os.RemoveAll(p.dir)
}

// runPipeline starts a pipeline, puts the load on it, and removes its files.
func runPipeline(ctx context.Context, s setup, l load) (ratio.Figures, error) {
	p, err := startPipeline(ctx, s, l)
	if err != nil {
		return nil, err
	}
	defer p.stop()
	if l.everyday != nil {
		return everyday.Run(ctx, l.everydayLoad(), broker(p.address), child.PIDs(p.servers))
	}
	return p.run(ctx, l)
}

// run puts the load on the pipeline: first the warm-up, then the measured time.
func (p *pipeline) run(ctx context.Context, l load) (ratio.Figures, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	defer all.Wait() // after the connections are closed
	var publishers []*publisher
	defer func() {
		for _, pub := range publishers {
			pub.close()
		}
	}()
	for range l.publishers {
		pub, err := connect(p.address, l)
		if err != nil {
			return nil, err
		}
		publishers = append(publishers, pub)
	}
	for i, pub := range publishers {
		all.Go(func() {
			if err := pub.publish(l); err != nil {
				cancel(fmt.Errorf("publisher %d: %w", i+1, err))
			}
		})
	}
	if err := wait(ctx, l.warm); err != nil {
		return nil, err
	}
	for _, pub := range publishers {
		pub.timed.Store(true)
	}
	before, began := confirmed(publishers), time.Now()
	// On a busy machine, a short measurement may end before a message has passed.
	for more := true; more; more = confirmed(publishers) == before && time.Since(began) < time.Minute {
		if err := wait(ctx, l.time); err != nil {
			return nil, err
		}
	}
	rate := float64(confirmed(publishers)-before) / time.Since(began).Seconds()
	f := ratio.Figures{ratio.MsgsPerSecond: rate, ratio.MBPerSecond: rate * float64(l.Size) / 1e6}
	if l.oneByOne() {
		times := publishers[0].finish()
		f[ratio.P50], f[ratio.P99] = ratio.Quantile(times, 0.50), ratio.Quantile(times, 0.99)
	}
	return f, nil
}

func confirmed(publishers []*publisher) (messages int64) {
	for _, pub := range publishers {
		messages += pub.confirmed.Load()
	}
	return messages
}

// wait waits for d and returns nil, or returns the reason why ctx ended.
func wait(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
