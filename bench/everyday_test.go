package bench

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// channels is a Broker in memory. It confirms a message after a millisecond.
type channels struct {
	queues              []chan []byte
	handling            time.Duration // of each message
	refusal             error
	publishers, workers []int // their queues
	longest             atomic.Int64
}

func newChannels(queues int) *channels {
	c := &channels{}
	for range queues {
		c.queues = append(c.queues, make(chan []byte, 1000))
	}
	return c
}

func (c *channels) Publisher(_ context.Context, queue int) (func([]byte) error, error) {
	c.publishers = append(c.publishers, queue)
	return func(body []byte) error {
		time.Sleep(time.Millisecond)
		c.queues[queue] <- bytes.Clone(body)
		c.longest.Store(max(c.longest.Load(), int64(len(c.queues[queue]))))
		return c.refusal
	}, nil
}

func (c *channels) Worker(ctx context.Context, queue, _ int, handle func([]byte)) (func() error, error) {
	c.workers = append(c.workers, queue)
	return func() error {
		for {
			select {
			case body := <-c.queues[queue]:
				handle(body)
				time.Sleep(c.handling)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}, nil
}

// runOn runs an everyday load for a second of a fake clock.
func runOn(t *testing.T, c *channels, l Load) (*Figures, error) {
	l.Scenario, l.Size, l.Broker, l.Warmup, l.Duration = "everyday", 16, c, 100*time.Millisecond, time.Second
	l.Queues = len(c.queues)
	return Run(t.Context(), l)
}

func near(got, want, by float64) bool { return got >= want-by && got <= want+by }

func TestEveryday(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChannels(2)
		f, err := runOn(t, c, Load{Publishers: 3, Workers: 2})
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(c.publishers, []int{0, 1, 0}) || !slices.Equal(c.workers, []int{0, 1}) {
			t.Errorf("the publishers have the queues %v, and the workers %v", c.publishers, c.workers)
		}
		if !near(f.MsgsPerSec, 3000, 3) || f.P50 != 1000 || f.ReceiveP99 != 1000 {
			t.Errorf("%v messages a second, p50 %d us, to the handler p99 %d us", f.MsgsPerSec, f.P50, f.ReceiveP99)
		}
		if want := "16 B, one by one, 3 publishers, 2 workers, 2 queues, backlog 5000, prefetch 256"; !strings.HasPrefix(f.Describe(), want) {
			t.Errorf("the load is %q, want %q", f.Describe(), want)
		}
	})
}

func TestEverydayKeepsItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, err := runOn(t, newChannels(1), Load{Publishers: 4, Rate: 400})
		if err != nil {
			t.Fatal(err)
		}
		// At each end of the measurement, a publisher may be two messages ahead or behind.
		if !near(f.MsgsPerSec, 400, 16) || f.More[RateReached] < RateEnough {
			t.Errorf("%v messages a second, %v of the rate", f.MsgsPerSec, f.More[RateReached])
		}
	})
}

func TestEverydayWaitsForSlowWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChannels(1)
		c.handling = 10 * time.Millisecond
		f, err := runOn(t, c, Load{Publishers: 1, Workers: 1, Backlog: 20})
		if err != nil {
			t.Fatal(err)
		}
		if !near(f.MsgsPerSec, 100, 1) || c.longest.Load() > 21 {
			t.Errorf("%v messages a second, and %d waited", f.MsgsPerSec, c.longest.Load())
		}
	})
}

func TestEverydayFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChannels(1)
		c.refusal = errors.New("full")
		if _, err := runOn(t, c, Load{}); !errors.Is(err, c.refusal) {
			t.Errorf("a refused message: %v", err)
		}
		c = newChannels(1)
		c.queues[0] <- []byte("other")
		if _, err := runOn(t, c, Load{}); err == nil || !strings.Contains(err.Error(), "used by others") {
			t.Errorf("a message of others: %v", err)
		}
	})
}
