package client_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// dev returns a client of a server that is like those of "perdure dev".
func dev() (ctx context.Context, c *client.Client, stop func()) {
	t := &perduretest.Example{}
	return context.Background(), perduretest.Start(t).Connect(t), t.End
}

func orPanic(err error) {
	if err != nil {
		panic(err)
	}
}

// Four workers count jobs in one key. Each job counts once, however often it is delivered.
func ExampleTx_Ack() {
	ctx, c, stop := dev()
	defer stop()
	counts, err := c.Map(ctx, "default", "counts")
	orPanic(err)
	jobs, err := c.Subscribe(ctx, "default", client.Durable("jobs"), client.Shared())
	orPanic(err)
	for range 20 {
		_, err := c.Publish(ctx, "default", &message.Message{Body: []byte("a job")})
		orPanic(err)
	}
	count := func(ctx context.Context, job client.Delivery) error {
		for {
			e, err := counts.Get(ctx, "jobs")
			if err != nil {
				return err
			}
			n, _ := strconv.Atoi(string(e.Value)) // 0 if there is no such key
			_, err = c.Tx().ExpectVersion(counts, "jobs", e.Version()).Put(counts, "jobs", fmt.Append(nil, n+1)).Ack(job).Commit(ctx)
			switch {
			case errors.Is(err, client.ErrDeliveryGone):
				return nil // another worker has counted this job
			case errors.Is(err, client.ErrConflict):
				continue // the key has changed
			case err == nil && n+1 == 20:
				return jobs.Drain(ctx)
			}
			return err
		}
	}
	orPanic(jobs.Consume(ctx, count, client.Workers(4)))
	e, err := counts.Get(ctx, "jobs")
	orPanic(err)
	fmt.Printf("%s jobs\n", e.Value)
	// Output: 20 jobs
}

// A job that hangs loses its worker after the ack_timeout. After two tries, it becomes a dead letter.
func ExampleCancelOnLoss() {
	ctx, c, stop := dev()
	defer stop()
	rules := client.Rules{AckTimeout: time.Second, MaxDeliveries: 2, DeadLetter: "dead-letters"}
	jobs, err := c.Subscribe(ctx, "default", client.Durable("jobs"), client.Shared(), client.WithRules(rules))
	orPanic(err)
	_, err = c.Publish(ctx, "default", &message.Message{Body: []byte("call a dead service")})
	orPanic(err)
	hang := func(ctx context.Context, _ client.Delivery) error {
		<-ctx.Done()
		return ctx.Err()
	}
	report := func(_ client.Delivery, err error) {
		fmt.Println("lost:", errors.Is(err, client.ErrNotOwner))
		orPanic(jobs.Drain(ctx))
	}
	orPanic(jobs.Consume(ctx, hang, client.CancelOnLoss(), client.OnFailure(report)))
	// Output: lost: true
}

// Drain lets the running handler finish. The other order waits for the next subscriber.
func ExampleSubscription_Drain() {
	ctx, c, stop := dev()
	defer stop()
	orders, err := c.Subscribe(ctx, "default", client.Durable("orders"), client.Shared())
	orPanic(err)
	for _, pizza := range []string{"funghi", "tonno"} {
		_, err := c.Publish(ctx, "default", &message.Message{Body: []byte(pizza)})
		orPanic(err)
	}
	orPanic(orders.Consume(ctx, func(ctx context.Context, d client.Delivery) error {
		defer fmt.Printf("baked %s\n", d.Body())
		return orders.Drain(ctx) // usually another goroutine calls this, after a signal
	}))
	left, err := c.Admin().Durable(ctx, "default", "orders")
	orPanic(err)
	fmt.Println(left.Pending, "order waits")
	// Output:
	// baked funghi
	// 1 order waits
}

func ExampleMap_Watch() {
	ctx, c, stop := dev()
	defer stop()
	prices, err := c.Map(ctx, "default", "prices")
	orPanic(err)
	_, err = prices.Put(ctx, "tin", []byte("33"))
	orPanic(err)
	for d, err := range prices.Watch(ctx) {
		orPanic(err)
		switch {
		case d.EndOfSnapshot():
			fmt.Println("that was the present content")
			orPanic(prices.Delete(ctx, "tin")) // usually another program
		case d.Deleted():
			fmt.Println(d.Key(), "is deleted")
			return
		default:
			fmt.Printf("%s costs %s\n", d.Key(), d.Body())
		}
	}
	// Output:
	// tin costs 33
	// that was the present content
	// tin is deleted
}

// A holder may lose its lock without knowing it. So it fences its writes.
func ExampleClient_Lock() {
	ctx, c, stop := dev()
	defer stop()
	stock, err := c.Map(ctx, "default", "stock")
	orPanic(err)
	lock, err := c.Lock(ctx, "default", "inventory")
	orPanic(err)
	fenced := stock.Fenced(lock.Fence())
	_, err = fenced.Put(ctx, "tin", []byte("7"))
	fmt.Println("with the lock:", err)
	orPanic(lock.Return(ctx))
	_, err = c.Lock(ctx, "default", "inventory") // usually another program
	orPanic(err)
	_, err = fenced.Put(ctx, "tin", []byte("8"))
	fmt.Println("fenced without it:", errors.Is(err, client.ErrFenced))
	// Output:
	// with the lock: <nil>
	// fenced without it: true
}

// Of several instances of a program, one is active. When it leaves or dies, the next one takes over.
func ExampleClient_Group() {
	ctx, c, stop := dev()
	defer stop()
	first, err := c.Group(ctx, "default", "billing")
	orPanic(err)
	second, err := c.Group(ctx, "default", "billing") // usually another instance
	orPanic(err)
	fmt.Println("ordinals:", first.State().Ordinal, second.State().Ordinal)
	orPanic(first.Leave(ctx))
	fence, err := second.AwaitActive(ctx)
	orPanic(err)
	_, err = c.Tx().Fenced(fence).Publish("default", &message.Message{Body: []byte("a bill")}).Commit(ctx)
	fmt.Println("the second one writes:", err)
	// Output:
	// ordinals: 1 2
	// the second one writes: <nil>
}

func ExampleClient_Request() {
	ctx, c, stop := dev()
	defer stop()
	questions, err := c.Subscribe(ctx, "default", client.Durable("prices"), client.Shared())
	orPanic(err)
	go func() { // usually another program
		orPanic(questions.Consume(ctx, func(ctx context.Context, d client.Delivery) error {
			_, err := d.Reply(ctx, &message.Message{Body: fmt.Appendf(nil, "%s costs 33", d.Body())})
			return err
		}))
	}()
	reply, err := c.Request(ctx, "default", &message.Message{Body: []byte("tin")})
	orPanic(err)
	fmt.Printf("%s\n", reply.Body)
	// Output: tin costs 33
}

// A table has the newest message of each key in the program's memory.
func ExampleClient_Table() {
	ctx, c, stop := dev()
	defer stop()
	table, err := c.Table(ctx, "default")
	orPanic(err)
	defer table.Close(ctx)
	var last client.Receipt
	for _, price := range []string{"33", "34"} {
		last, err = c.Publish(ctx, "default", &message.Message{Key: "tin", Body: []byte(price)})
		orPanic(err)
	}
	orPanic(table.Wait(ctx, last.ID))
	row, _, err := table.Get("tin")
	orPanic(err)
	m, err := row.Message()
	orPanic(err)
	fmt.Printf("%s costs %s\n", row.Key(), m.Body)
	// Output: tin costs 34
}

// The publisher compresses whole batches. The store keeps them so, and subscribers need no option.
func ExampleWithCompression() {
	ctx, c, stop := dev()
	defer stop()
	p, err := c.Publisher(ctx, "default", client.WithCompression(message.CompressZstd))
	orPanic(err)
	for range 1000 {
		p.PublishAsync(ctx, &message.Message{Body: []byte(`{"item": "pizza", "extra": "cheese"}`)})
	}
	orPanic(p.Close(ctx)) // fails unless all are stored
	s, err := c.Subscribe(ctx, "default")
	orPanic(err)
	d, err := s.Receive(ctx)
	orPanic(err)
	fmt.Printf("%s\n", d.Body())
	// Output: {"item": "pizza", "extra": "cheese"}
}
