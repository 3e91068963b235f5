package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Defaults of the scenario everyday.
const (
	EverydaySize     = 512  // on the command line
	EverydayClients  = 16   // publishers, and workers
	EverydayPrefetch = 256  // as that of a shared durable
	everydayBound    = 5000 // messages that are confirmed but not handled

	// boundPoll is how often a waiting publisher checks whether the workers have caught up.
	boundPoll = 5 * time.Millisecond
)

// everyday is the load of most services. Each publisher and each worker has a connection. A
// publisher sends one message at a time, and a worker handles and acknowledges each.
func everyday(r *run) (*Figures, error) {
	if r.load.Broker != nil {
		return carry(r, r.load.Broker)
	}
	own := &ownBroker{r: r}
	f, err := carry(r, own)
	if err != nil {
		return nil, err
	}
	f.Interested, f.Durability = own.receipt.Interested, own.receipt.Durability.String()
	return f, nil
}

// carry puts the load of everyday on a broker.
func carry(r *run, broker Broker) (*Figures, error) {
	l := &r.load
	t := &traffic{r: r, broker: broker, toConfirm: newTimes(), toHandle: newTimes()}
	err := age(r, broker)
	if err != nil {
		return nil, fmt.Errorf("age the queue: %w", err)
	}
	connected, disconnect := context.WithCancel(r.ctx)
	defer disconnect()
	sending, stop := context.WithCancel(r.ctx)
	defer stop()
	if err := t.startWorkers(connected); err != nil {
		return nil, err
	}
	if err := t.startPublishers(connected, sending); err != nil {
		return nil, err
	}
	from, to, err := r.span(t.handled.Load, true)
	if err != nil {
		return nil, err
	}
	stop()
	r.publishing.Wait()
	if l.Servers == nil && l.Broker == nil { // others use the cluster afterwards
		r.enter("consume the rest", t.handled.Load)
		if err := t.awaitWorkers(r.ctx, 0); err != nil {
			return nil, err
		}
	}
	disconnect()
	r.consuming.Wait()

	f := r.windowFigures(from, to)
	f.Rate, f.Backlog, f.Queues, f.Protocol = l.Rate, l.Backlog, l.Queues, l.Protocol
	if l.Clusters > 1 {
		f.Clusters = l.Clusters
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	f.Times, f.ReceiveTimes = t.toConfirm, t.toHandle
	f.percentiles()
	f.More = map[string]float64{
		"clients_allocs_per_message":           rounded(ratio(float64(to.clientAllocs-from.clientAllocs), float64(f.Messages))),
		"clients_context_switches_per_message": rounded(ratio(float64(to.clientSwitches-from.clientSwitches), float64(f.Messages))),
	}
	if l.Rate > 0 {
		f.More[RateReached] = rounded(f.MsgsPerSec / float64(l.Rate))
	}
	return f, nil
}

// traffic is the publishers and workers of an everyday load.
type traffic struct {
	r                  *run
	broker             Broker
	confirmed, handled atomic.Int64

	// All clients share two histograms. One for each would add tens of megabytes to the heap,
	// and so hide most of the cost of the clients' garbage.
	mu                  sync.Mutex
	toConfirm, toHandle *hdrhistogram.Histogram
}

// startWorkers deals the workers to the queues. They work until ctx ends.
func (t *traffic) startWorkers(ctx context.Context) error {
	l := &t.r.load
	for i := range l.Workers {
		work, err := t.broker.Worker(ctx, i%l.Queues, l.Prefetch, t.handle)
		if err != nil {
			return fmt.Errorf("worker %d: %w", i+1, err)
		}
		t.r.consuming.Go(func() {
			if err := work(); err != nil && ctx.Err() == nil {
				t.r.fail(fmt.Errorf("worker %d: %w", i+1, err))
			}
		})
	}
	return nil
}

func (t *traffic) handle(body []byte) {
	if len(body) != t.r.load.Size {
		t.r.fail(fmt.Errorf("a message has a body of %d bytes, not %d; is the endpoint used by others?", len(body), t.r.load.Size))
		return
	}
	// Of batches, one message in each is timed. Timing all would slow the faster protocol more.
	if t.handled.Add(1)%t.together() == 0 && t.time(t.toHandle, body) {
		t.r.received.Store(true)
	}
}

// together returns how many messages one call publishes.
func (t *traffic) together() int64 { return int64(max(1, t.r.load.Together)) }

// time records the age of a body, and reports whether the measurement is running.
func (t *traffic) time(h *hdrhistogram.Histogram, body []byte) bool {
	if !t.r.measuring.Load() {
		return false
	}
	age := time.Since(t.r.base) - time.Duration(binary.LittleEndian.Uint64(body))
	t.mu.Lock()
	defer t.mu.Unlock()
	record(h, age)
	return true
}

// startPublishers deals the publishers to the queues, and starts them when all are connected.
// They begin no message after sending has ended.
func (t *traffic) startPublishers(connected, sending context.Context) error {
	var all []func([]byte) error
	for i := range t.r.load.Publishers {
		if t.r.load.OneClient && i >= t.r.load.Queues {
			all = append(all, all[i%t.r.load.Queues])
			continue
		}
		publish, err := t.broker.Publisher(connected, i%t.r.load.Queues)
		if err != nil {
			return fmt.Errorf("publisher %d: %w", i+1, err)
		}
		all = append(all, publish)
	}
	for i, publish := range all {
		t.r.publishing.Go(func() {
			if err := t.send(sending, i, publish); err != nil && connected.Err() == nil {
				t.r.fail(fmt.Errorf("publisher %d: %w", i+1, err))
			}
		})
	}
	return nil
}

// send publishes one message after the other until ctx ends. With a rate, it publishes at a
// random time in each of its periods. So the rate is exact, and the messages of many publishers
// arrive as irregularly as those of independent programs.
func (t *traffic) send(ctx context.Context, number int, publish func([]byte) error) error {
	l := &t.r.load
	body := make([]byte, l.Size)
	fill(body, number)
	start, period := time.Now(), ratio(float64(l.Publishers), float64(l.Rate))*float64(time.Second)
	for i := 0.0; ctx.Err() == nil; i++ {
		if l.Rate > 0 && sleep(ctx, time.Duration((i+rand.Float64())*period)-time.Since(start)) != nil {
			break
		}
		if t.awaitWorkers(ctx, l.Backlog) != nil {
			break
		}
		binary.LittleEndian.PutUint64(body, uint64(time.Since(t.r.base)))
		if err := publish(body); err != nil {
			return err
		}
		t.time(t.toConfirm, body)
		t.confirmed.Add(t.together())
	}
	return nil
}

// awaitWorkers waits while more than bound confirmed messages are not handled.
func (t *traffic) awaitWorkers(ctx context.Context, bound int) error {
	for t.confirmed.Load()-t.handled.Load() > int64(bound) {
		if err := sleep(ctx, boundPoll); err != nil {
			return err
		}
	}
	return nil
}
