//go:build integration

package integration

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

var (
	levelsBacklog = flag.Int("levels-backlog", 10_000_000, "the messages that BenchmarkLevels publishes in bulk to each durable")
	levelsSingles = flag.Int("levels-singles", 300_000, "the messages that BenchmarkLevels publishes one by one to each durable")
)

const levelsRealm = `realm: shop
clusters:
  - name: main
    durability: async
    stores:
      - {name: plain, endpoint: true, durables: [{name: work, type: shared}]}
      - {name: ranked, endpoint: true, durables: [{name: work, type: shared, priorities: 32}]}
`

// levels is a running BenchmarkLevels.
type levels struct {
	*testing.B
	fleet *harness.Fleet
	c     *client.Client
}

func (b levels) check(err error) {
	if b.Helper(); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkLevels compares a durable with 32 levels to one without priorities. Both get the same messages of 128 bytes, with
// the levels 0 to 30 in random order. It measures how long a message of level 31 waits behind them, and how fast workers drain them.
func BenchmarkLevels(tb *testing.B) {
	for _, load := range []struct {
		name     string
		messages int
		singly   bool
	}{{"bulk", *levelsBacklog, false}, {"singles", *levelsSingles, true}} {
		tb.Run(load.name, func(tb *testing.B) {
			b := levels{B: tb, fleet: harness.New(tb, 3)}
			b.fleet.ServeHTTP()
			b.fleet.StartAll()
			b.fleet.Apply(levelsRealm)
			b.c = b.fleet.Client()
			b.ReportMetric(0, "ns/op")
			for _, endpoint := range []string{"plain", "ranked"} {
				b.fill(endpoint, load.messages, load.singly)
			}
			if !load.singly {
				b.urgent("grpc", b.subscriber)
				b.urgent("http", b.receiver)
			}
			for _, prefetch := range []int{1, 16, 256} {
				const rounds = 5 // in turns, because the speed of a machine varies
				var plain, ranked time.Duration
				n, name := min(load.messages/(4*rounds), prefetch*3000, 200_000), fmt.Sprint("prefetch", prefetch)
				for range rounds {
					plain += b.drain("plain", n, prefetch)
					ranked += b.drain("ranked", n, prefetch)
				}
				b.ReportMetric(float64(n*rounds)/plain.Seconds(), name+"-plain/s")
				b.ReportMetric(float64(n*rounds)/ranked.Seconds(), name+"-ranked/s")
				b.ReportMetric(plain.Seconds()/ranked.Seconds(), name+"-ratio")
			}
		})
	}
}

// fill publishes n messages: without waiting, or from 256 programs that wait for each one.
func (b levels) fill(endpoint string, n int, singly bool) {
	p, err := b.c.Publisher(b.Context(), endpoint)
	b.check(err)
	body := make([]byte, 128)
	if !singly {
		m := &message.Message{Body: body}
		for range n {
			p.PublishAsync(b.Context(), m.SetInt("priority", rand.Int64N(31)))
		}
		b.check(p.Flush(b.Context()))
		return
	}
	b.together(256, func() error {
		p, err := b.c.Publisher(b.Context(), endpoint)
		for i := 0; i < n/256 && err == nil; i++ {
			_, err = p.Publish(b.Context(), (&message.Message{Body: body}).SetInt("priority", rand.Int64N(31)))
		}
		return err
	})
}

func (b levels) together(n int, f func() error) {
	var all sync.WaitGroup
	errs := make([]error, n)
	for i := range errs {
		all.Go(func() { errs[i] = f() })
	}
	all.Wait()
	b.check(errors.Join(errs...))
}

// drain returns how long four subscribers need for n messages. They acknowledge each one by itself.
func (b levels) drain(endpoint string, n, prefetch int) time.Duration {
	var left atomic.Int64
	left.Store(int64(n))
	began := time.Now()
	b.together(4, func() error {
		s, err := b.c.Subscribe(b.Context(), endpoint, client.Durable("work"), client.Prefetch(prefetch))
		if err != nil {
			return err
		}
		for err == nil && left.Add(-1) >= 0 {
			var d client.Delivery
			if d, err = s.Receive(b.Context()); err == nil {
				err = d.Ack()
			}
		}
		return errors.Join(err, s.Drain(b.Context()))
	})
	return time.Since(began)
}

// urgent measures the time from the publishing of a message of the highest level to its arrival at a worker. The worker takes
// one message at a time, and needs no time for it.
func (b levels) urgent(door string, work func(ctx context.Context, arrived func()) error) {
	ctx, stop := context.WithCancel(b.Context())
	arrivals, ended := make(chan time.Time, 1), make(chan error, 1)
	go func() { ended <- work(ctx, func() { arrivals <- time.Now() }) }()
	p, err := b.c.Publisher(ctx, "ranked")
	b.check(err)
	var times []time.Duration
	for range 1000 {
		harness.Pause(time.Millisecond + rand.N(2*time.Millisecond))
		published := time.Now()
		_, err := p.Publish(ctx, (&message.Message{Body: []byte("urgent")}).SetInt("priority", 31))
		b.check(err)
		select {
		case at := <-arrivals:
			times = append(times, at.Sub(published))
		case err := <-ended:
			b.Fatal("the worker has ended: ", err)
		}
	}
	stop()
	<-ended
	slices.Sort(times)
	b.ReportMetric(times[len(times)/2].Seconds()*1000, door+"-p50-ms")
	b.ReportMetric(times[len(times)*99/100].Seconds()*1000, door+"-p99-ms")
}

func (b levels) subscriber(ctx context.Context, arrived func()) error {
	s, err := b.fleet.Client().Subscribe(ctx, "ranked", client.Durable("work"), client.Prefetch(1))
	if err != nil {
		return err
	}
	for err == nil {
		var d client.Delivery
		if d, err = s.Receive(ctx); err == nil {
			if string(d.Body()) == "urgent" {
				arrived()
			}
			err = d.Ack()
		}
	}
	return errors.Join(err, s.Drain(b.Context()))
}

func (b levels) receiver(ctx context.Context, arrived func()) error {
	url, ack := b.fleet.Leader("main").URL()+"/v1/endpoints/ranked/durables/work/receive", "{}"
	for ctx.Err() == nil {
		response, err := http.Post(url, "application/json", strings.NewReader(ack))
		if err != nil {
			return err
		}
		text, err := io.ReadAll(response.Body)
		var answer struct {
			Messages []struct{ Body, Receipt string }
		}
		if err = errors.Join(err, response.Body.Close(), json.Unmarshal(text, &answer)); err != nil || len(answer.Messages) != 1 {
			return errors.Join(fmt.Errorf("the answer is %s", text), err)
		}
		m := answer.Messages[0]
		if ack = fmt.Sprintf(`{"ack": [%q]}`, m.Receipt); m.Body == "urgent" {
			arrived()
		}
	}
	return nil
}
