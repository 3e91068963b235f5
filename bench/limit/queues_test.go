package main

import (
	"context"
	"slices"
	"sync"
	"testing"
)

// TestQueues publishes more messages than the workers may hold, to two queues. Each must arrive
// once, at a worker of its queue.
func TestQueues(t *testing.T) {
	const queues, clients, each = 2, 4, 10
	p, err := startPipeline(t.Context(), setup{files: filesSame, size: 1 << 20, rounds: 2}, load{})
	if err != nil {
		t.Fatal(err)
	}
	defer p.stop()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	handled := make(chan byte, 2*clients*each)
	for i := range clients {
		work, err := broker(p.address).Worker(ctx, i%queues, 1+i/queues, func(body []byte) {
			if int(body[0])/each%queues != i%queues {
				t.Errorf("a worker of queue %d got message %d", i%queues, body[0])
			}
			handled <- body[0]
		})
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() { _ = work() }) // it ends with its connection
		publish, err := broker(p.address).Publisher(ctx, i%queues)
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			for k := range each {
				if err := publish([]byte{byte(i*each + k)}); err != nil && ctx.Err() == nil {
					t.Error(err)
					cancel()
				}
			}
		})
	}
	var got []byte
	for range clients * each {
		select {
		case number := <-handled:
			got = append(got, number)
		case <-ctx.Done():
			return
		}
	}
	if slices.Sort(got); len(slices.Compact(got)) != clients*each {
		t.Errorf("some messages came twice: %v", got)
	}
}
