package main

import (
	"flag"
	"slices"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/bench"
)

var waitingLetters = flag.Int("letters", 1_000_000, "dead letters that wait for a full queue in BenchmarkDoorWaitingLetters")

// BenchmarkDoorWaitingLetters lets dead letters wait for a full queue. It measures the processor time of the three idle servers together, before and
// afterwards, and the longest of twenty delays of 200 ms in another queue. A consumer then gets the letters, which must have their order.
func BenchmarkDoorWaitingLetters(b *testing.B) {
	const room, burst, idle, patience = 1000, 1000, 10 * time.Second, 5 * time.Minute
	d := startDoor(b)
	ch := must(d.channel(b.Context(), 0))
	delays := func(to string) amqp.Table {
		return amqp.Table{"x-message-ttl": 200, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": to}
	}
	for name, args := range map[string]amqp.Table{
		"parked": {"x-max-length": room, "x-overflow": "reject-publish"}, "noisy": delays("parked"), "jobs": nil, "wait": delays("jobs"),
	} {
		must(ch.QueueDeclare(name, true, false, false, false, args))
	}
	must(ch, ch.Confirm(false))
	next := func(deliveries <-chan amqp.Delivery) (m amqp.Delivery) {
		ok := false
		select {
		case m, ok = <-deliveries:
		case <-time.After(patience):
		}
		if !ok {
			b.Fatal("a dead letter has not arrived")
		}
		return m
	}
	jobs := must(ch.Consume("jobs", "", true, false, false, false, nil))
	delay := func() time.Duration {
		began := time.Now()
		must(ch, ch.Publish("", "wait", false, false, amqp.Publishing{}))
		next(jobs)
		return time.Since(began)
	}
	cores := func() float64 {
		<-time.After(idle)
		before := must(d.usage())
		<-time.After(idle)
		return float64(must(d.usage()).CPU-before.CPU) / float64(idle)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(cores(), "cores-before")

	all, body, began := room+*waitingLetters, make([]byte, bench.EverydaySize), time.Now()
	for i := 1; i <= all; i++ {
		confirmation := must(ch.PublishWithDeferredConfirm("", "noisy", false, false, amqp.Publishing{Body: body, MessageId: strconv.Itoa(i)}))
		if (i%burst == 0 || i == all) && !confirmation.Wait() {
			b.Fatal(errChannelEnded)
		}
	}
	b.Logf("right after the last publish, a delay takes %v", delay())
	b.Logf("the publishes and that delay have taken %v", time.Since(began))
	b.ReportMetric(cores(), "cores")
	b.ReportMetric(float64(must(d.usage()).RSS>>20), "MiB")
	var times []time.Duration
	for range 20 {
		times = append(times, delay())
	}
	b.ReportMetric(float64(slices.Max(times).Milliseconds()), "ms/delay")

	began = time.Now()
	parked := must(ch.Consume("parked", "", true, false, false, false, nil))
	for i := 1; i <= all; i++ {
		if m := next(parked); m.MessageId != strconv.Itoa(i) {
			b.Fatalf("letter %s has come in place %d", m.MessageId, i)
		}
	}
	b.ReportMetric(float64(all)/time.Since(began).Seconds(), "letters/s")
}
