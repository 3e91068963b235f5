//go:build integration

package durables

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/flights"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

const orderRealm = `realm: order
clusters:
  - name: main
    election_timeout: 2s
    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]
    stores:
      - name: flights
        durables:
          - {name: boards, type: shared, key: origin, key_order: true}
endpoints:
  - {name: flights, store: flights}
`

// airport is what the workers have done with the flights of one origin.
type airport struct {
	flights [][]byte
	done    int // so many of them, in order
	with    *program
}

// program has several workers. When it is lost, so is what they do.
type program struct{ lost bool }

// airports are the work of all workers.
type airports struct {
	sync.Mutex
	t     *testing.T
	of    map[string]*airport
	left  int
	done  chan struct{}
	moved bool // another server leads, which may deliver what a worker still processes
	seen  int
}

var errFailed = errors.New("this delivery fails, as planned")

// handle processes a flight. Some deliveries fail, and some workers are lost with all that they hold.
func (a *airports) handle(of *program, restart func()) client.Handler {
	return func(_ context.Context, d client.Delivery) error {
		m, err := d.Message()
		if err != nil {
			return err
		}
		v, _ := m.Get("origin")
		origin, _ := v.AsString()
		a.Lock()
		at := a.of[origin]
		a.seen++
		n := a.seen
		if at.with != nil && !at.with.lost && !a.moved {
			a.t.Errorf("two workers have flights from %s at once", origin)
		}
		at.with = of
		a.Unlock()
		runtime.Gosched() // to another worker
		a.Lock()
		defer a.Unlock()
		if at.with == of {
			at.with = nil
		}
		if n%1000 == 0 && !of.lost {
			of.lost = true
			restart()
		}
		if n%50 == 0 || of.lost {
			return errFailed
		}
		switch {
		case at.done > 0 && bytes.Equal(d.Body(), at.flights[at.done-1]):
			// It was processed, but the acknowledgement was lost.
		case at.done < len(at.flights) && bytes.Equal(d.Body(), at.flights[at.done]):
			at.done++
			if a.left--; a.left == 0 {
				close(a.done)
			}
		default:
			a.t.Errorf("after %d flights from %s comes %s", at.done, origin, d.Body())
		}
		return nil
	}
}

// Twelve workers in three programs process the flights of all airports. Each airport has its flights
// processed in order, one at a time, although deliveries fail, programs end and the leader is
// killed.
//
//lint:ignore house integration tests keep real sockets and real stalls
func TestOrderByKey(t *testing.T) {
	cluster := perduretest.StartCluster(t, 3, perduretest.Realm(orderRealm))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	lines, err := flights.Lines()
	if err != nil {
		t.Fatal(err)
	}
	lines = lines[:5000]
	work := &airports{t: t, of: map[string]*airport{}, left: len(lines), done: make(chan struct{})}
	var all []*message.Message
	for _, line := range lines {
		var f struct{ Origin string }
		if err := json.Unmarshal(line, &f); err != nil {
			t.Fatal(err)
		}
		if work.of[f.Origin] == nil {
			work.of[f.Origin] = &airport{}
		}
		work.of[f.Origin].flights = append(work.of[f.Origin].flights, line)
		all = append(all, (&message.Message{Body: line}).SetString("origin", f.Origin))
	}
	p, err := cluster.Connect(t).Publisher(ctx, "flights")
	if err != nil {
		t.Fatal(err)
	}
	// A flight that is announced for later holds up no other.
	later := (&message.Message{DeliverAfter: time.Hour}).SetString("origin", "DFW")
	if _, err := p.Publish(ctx, later); err != nil {
		t.Fatal(err)
	}
	var programs sync.WaitGroup
	var start func(c *client.Client)
	start = func(c *client.Client) {
		s, err := c.Subscribe(ctx, "flights", client.Durable("boards"))
		if err != nil {
			t.Error(err)
			return
		}
		restart := func() {
			programs.Go(func() {
				_ = s.Close(ctx)
				start(c)
			})
		}
		programs.Go(func() {
			_ = s.Consume(ctx, work.handle(&program{}, restart), client.Workers(4), client.Backoff(time.Millisecond, 10*time.Millisecond))
		})
	}
	for range 3 {
		start(cluster.Connect(t))
	}
	for i := 0; i < len(all); i += 500 {
		if i == len(all)/2 {
			work.Lock()
			work.moved = true
			work.Unlock()
			cluster.Kill(cluster.Leader())
		}
		if _, err := p.PublishBatch(ctx, all[i:i+500]); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case <-work.done:
	case <-ctx.Done():
		work.Lock()
		t.Errorf("%d flights are left", work.left)
		work.Unlock()
	}
	cancel()
	programs.Wait()
}
