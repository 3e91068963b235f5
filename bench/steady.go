package bench

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
)

const (
	// lookEvery is the length of the shortest window.
	lookEvery = time.Second
	// statusEvery is how often the servers are asked how far a change of the cluster is.
	// Each answer costs them a little.
	statusEvery = 200 * time.Millisecond
)

// steady is a load at a fixed rate, with subscribers that keep up. It records how many
// messages are confirmed in each second, and how much memory each server uses.
type steady struct {
	r      *run
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu    sync.Mutex
	looks []look
	peaks map[string]int64 // anonymous memory since peaksOf was last called, by server
}

// look is the state of the load at one time.
type look struct {
	at        time.Time
	confirmed int64
}

// fillBeside publishes a backlog to the second store of the load's cluster. No subscriber
// consumes it.
func (r *run) fillBeside(backlog int) error {
	if err := r.feedAllTo(sharedEndpoint); err != nil {
		return err
	}
	if err := r.publishMore("fill", backlog); err != nil {
		return err
	}
	r.feeds = nil // their messages and times are not part of the load
	return nil
}

// steadily publishes the backlog. Then it starts the subscribers and the publishers, which share Load.Rate.
func (r *run) steadily() (*steady, error) {
	if err := r.fillBeside(r.load.backlog()); err != nil {
		return nil, err
	}
	if err := r.consumeAll(); err != nil {
		return nil, err
	}
	if err := r.feedAll(); err != nil {
		return nil, err
	}
	r.start(false, false)
	rate := float64(r.load.Rate) / float64(len(r.feeds)) / holdEvery
	for _, f := range r.feeds {
		pace := NewPacer(rate, time.Now())
		f.hold = func(ctx context.Context) error {
			_, err := pace.Wait(ctx)
			return err
		}
	}
	r.publish(func(f *feed, ctx context.Context) error { return f.stream(ctx, untilOver) })
	r.enter("warm-up", r.confirmed)
	if err := r.sleep(r.load.Warmup); err != nil {
		return nil, err
	}
	s := &steady{r: r, peaks: map[string]int64{}}
	var ctx context.Context
	ctx, s.cancel = context.WithCancel(r.ctx)
	s.look(time.Now())
	s.done.Go(func() { repeat(ctx, lookEvery, s.look) })
	return s, nil
}

func (s *steady) look(now time.Time) {
	memory, err := s.r.load.Servers.memory()
	s.r.fail(err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.looks = append(s.looks, look{now, s.r.confirmed()})
	for name, bytes := range memory {
		s.peaks[name] = max(s.peaks[name], bytes)
	}
}

// lookLast looks once more at a load that lasted for less than a window.
func (s *steady) lookLast() {
	s.mu.Lock()
	short := len(s.looks) < 2
	s.mu.Unlock()
	if short {
		s.look(time.Now())
	}
}

// peaksOf returns the most memory that a server, and that any other server, has used since
// the last call.
func (s *steady) peaksOf(server string) (its, others int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, bytes := range s.peaks {
		if name == server {
			its = bytes
		} else {
			others = max(others, bytes)
		}
	}
	clear(s.peaks)
	return its, others
}

// finish ends the load, and returns the figures between two moments, with more. They include the rate of
// each window of some seconds, and the lowest rate of any window of that length.
func (s *steady) finish(from, to moment, seconds int, more map[string]float64) (f *Figures, err error) {
	s.cancel()
	s.done.Wait()
	r := s.r
	f = r.figures(from, to)
	f.Rate, f.Backlog, f.Warmup, f.WindowSeconds, f.More = r.load.Rate, r.load.backlog(), r.load.Warmup.Seconds(), seconds, more
	f.Windows, more["slowest_msgs_per_s"] = windows(s.looks, seconds)
	more["slowest_percent"] = rounded(100 * ratio(more["slowest_msgs_per_s"], float64(f.Rate)))
	if more["snapshots"], err = r.load.Servers.snapshots(); err != nil {
		return nil, err
	}
	return r.finish(f)
}

// windows returns the rates of the consecutive windows of n looks, and the lowest one of
// all windows of that length. A last window that is too short is left out, unless it is the
// only one.
func windows(looks []look, n int) (rates []float64, slowest float64) {
	n = min(n, len(looks)-1)
	if n < 1 {
		return nil, 0
	}
	for i := n; i < len(looks); i++ {
		from, to := looks[i-n], looks[i]
		rate := rounded(ratio(float64(to.confirmed-from.confirmed), to.at.Sub(from.at).Seconds()))
		if i%n == 0 {
			rates = append(rates, rate)
		}
		if i == n || rate < slowest {
			slowest = rate
		}
	}
	return rates, slowest
}

// awaitServices waits until the cluster has exactly the services on some servers, and each
// has a vote and runs.
func (r *run) awaitServices(servers ...string) error {
	return r.awaitStatus(statusEvery, func(s *client.Status) bool {
		c := clusterOf(s, r.load.Endpoint)
		return c != nil && !c.Resizing && c.Leader != "" && runsOn(c, servers)
	})
}

// runsOn reports whether a cluster has a running service on each of some servers, and no
// others.
func runsOn(c *client.ClusterStatus, servers []string) bool {
	for _, s := range c.Services {
		if !s.Running() || !slices.Contains(servers, s.Server) {
			return false
		}
	}
	return len(c.Services) == len(servers)
}
