package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/ours"
	"github.com/perdure/perdure/bench/limit/ratio"
)

var doorProgram = flag.String("perdure", "", "binary of perdure for the benchmarks of the door; built from this repository unless given")

// must ends a benchmark at an error, from any goroutine.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// startDoor starts three servers in sync, and returns a driver for the door of their leader.
func startDoor(b *testing.B) amqpDriver {
	binary := must(ours.Open(b.Context(), *doorProgram))
	s := must(binary.StartDoor(b.Context(), ratio.Load{Durability: synced}))
	b.Cleanup(func() {
		if err := cmp.Or(s.Stop(), binary.Close()); err != nil {
			b.Error(err)
		}
	})
	return must(driverOf(b.Context(), s))
}

// spread calls do for the numbers below n, on some channels at once. The channels confirm, and each has a connection.
func spread(b *testing.B, d amqpDriver, channels, n int, do func(ch *amqp.Channel, i int) error) (cpu, took time.Duration) {
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	var list []*amqp.Channel
	for range channels {
		ch := must(d.channel(ctx, 0))
		list = append(list, must(ch, ch.Confirm(false)))
	}
	var all sync.WaitGroup
	var next atomic.Int64
	before, began := must(d.usage()), time.Now()
	for _, ch := range list {
		all.Go(func() {
			for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
				must(i, do(ch, i-1))
			}
		})
	}
	all.Wait()
	return must(d.usage()).CPU - before.CPU, time.Since(began)
}

// BenchmarkDoorTopology compares the servers' processor time for a publish in two virtual hosts, which take turns. One has ten queues
// with a binding each, and the other 10,000 queues with ten each. A message matches one binding, chosen at random.
func BenchmarkDoorTopology(b *testing.B) {
	const rounds = 5
	type side struct {
		amqpDriver
		queues, bindings int
	}
	sides := []side{{startDoor(b), 10, 10}, {startDoor(b), 10_000, 100_000}}
	exchanges := []string{"amq.direct", "amq.topic"}
	key := func(i int) string { return fmt.Sprintf("orders.%d.%d", i%100, i/100) }
	for _, s := range sides {
		queueCPU, _ := spread(b, s.amqpDriver, 128, s.queues, func(ch *amqp.Channel, i int) error {
			_, err := ch.QueueDeclare(amqpQueue(i), true, false, false, false, nil)
			return err
		})
		bindingCPU, _ := spread(b, s.amqpDriver, 256, s.bindings, func(ch *amqp.Channel, i int) error {
			return ch.QueueBind(amqpQueue(i%s.queues), key(i)+[]string{"", ".#"}[i%2], exchanges[i%2], false, nil)
		})
		b.Logf("%d queues take %v of processor time, and %d bindings %v; the largest server then has %d MiB",
			s.queues, queueCPU, s.bindings, bindingCPU, must(s.usage()).RSS>>20)
	}
	body := make([]byte, bench.EverydaySize)
	for _, load := range []struct{ publishers, messages int }{{1, 2000}, {16, 10_000}, {256, 30_000}} {
		b.Run(fmt.Sprint("publishers=", load.publishers), func(b *testing.B) {
			var costs [2][]float64
			for round := range 2 * rounds {
				at := (round + round/2) % 2
				s := sides[at]
				cpu, _ := spread(b, s.amqpDriver, load.publishers, load.messages, func(ch *amqp.Channel, _ int) error {
					i := rand.IntN(s.bindings)
					confirmation, err := ch.PublishWithDeferredConfirm(exchanges[i%2], key(i), false, false, amqp.Publishing{Body: body})
					if err == nil && !confirmation.Wait() {
						err = errChannelEnded
					}
					return err
				})
				costs[at] = append(costs[at], float64(cpu.Microseconds())/float64(load.messages))
			}
			small, large := ratio.Median(costs[0]), ratio.Median(costs[1])
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(small, "µs/small")
			b.ReportMetric(large, "µs/large")
			b.ReportMetric(large/small, "ratio")
		})
	}
}

// BenchmarkDoorConnections measures the anonymous memory of a server with 10,000 idle connections. Each has a channel, and heartbeats.
func BenchmarkDoorConnections(b *testing.B) {
	const connections, idle = 10_000, 10 * time.Second
	for _, role := range []string{"unused", "publishers", "consumers"} {
		b.Run(role, func(b *testing.B) {
			d := startDoor(b)
			must(must(d.channel(b.Context(), 0)).QueueDeclare(amqpQueue(0), true, false, false, false, nil))
			spread(b, d, 64, connections, func(*amqp.Channel, int) (err error) {
				switch role {
				case "unused":
					_, err = d.channel(b.Context(), 0)
				case "publishers":
					err = must(d.Publisher(b.Context(), 0))([]byte("once"))
				case "consumers":
					_, err = d.Worker(b.Context(), 0, 1, nil)
				}
				return err
			})
			before := must(d.usage())
			<-time.After(idle)
			after := must(d.usage())
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(after.RSS>>20), "MiB")
			b.ReportMetric(float64(after.CPU-before.CPU)/float64(idle), "cores")
		})
	}
}
