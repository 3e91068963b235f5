package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

const (
	letters  = 30  // more than one page of the console
	creators = 100 // goroutines that create durables
)

var (
	connect  = flag.String("connect", "", "client addresses of the servers")
	durables = flag.Int("durables", 10000, "how many durables the store sensors gets")
	swing    = flag.Duration("swing", 4*time.Second, "the rate of orders rises and falls once in 2π times this")
	text     = flag.String("text", "", "text in the name of a client, a group and a lock, and in the reason of a dead letter")
)

func main() {
	flag.Parse()
	ctx := context.Background()
	shop, billing, packer := dial(ctx, "web-shop"), dial(ctx, "billing-service"), dial(ctx, "packer "+*text)
	check(createDurables(ctx, shop))
	check(rejectReturns(ctx, billing))

	for _, c := range []*client.Client{billing, packer} {
		must(c.Group(ctx, "orders", "reporters", client.Lease(time.Minute)))
	}
	must(packer.Group(ctx, "orders", "group "+*text, client.Descriptor(*text), client.Lease(time.Minute)))
	must(billing.Lock(ctx, "orders", "inventory", client.Lease(time.Minute)))
	must(billing.Lock(ctx, "orders", "lock "+*text, client.Lease(time.Minute)))

	go consume(ctx, must(billing.Subscribe(ctx, "orders", client.Durable("billing"))), 0)
	go consume(ctx, must(packer.Subscribe(ctx, "orders", client.Durable("picking"))), 5*time.Millisecond)
	go waitAsCourier(ctx, dial(ctx, "gateway"))
	orders := must(shop.Publisher(ctx, "orders"))
	fmt.Println("ready")
	publish(ctx, orders)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func dial(ctx context.Context, name string) *client.Client {
	return must(client.Connect(ctx, *connect, client.WithName(name)))
}

func createDurables(ctx context.Context, c *client.Client) error {
	var creating sync.WaitGroup
	errs := make([]error, creators)
	for first := range creators {
		creating.Go(func() {
			for n := first; n < *durables && errs[first] == nil; n += creators {
				_, errs[first] = c.Admin().EnsureDurable(ctx, "sensors", fmt.Sprintf("sensor-%05d", n))
			}
		})
	}
	creating.Wait()
	return errors.Join(errs...)
}

// rejectReturns makes dead letters. The durable then has no subscriber, so redriven letters stay pending.
func rejectReturns(ctx context.Context, c *client.Client) error {
	p := must(c.Publisher(ctx, "returns"))
	s := must(c.Subscribe(ctx, "returns", client.Durable("refunds")))
	for n := range letters {
		must(p.Publish(ctx, order(n)))
	}
	reasons := []string{"the payment provider declined the refund", "unknown customer", *text}
	for n := range letters {
		check(must(s.Receive(ctx)).Reject(reasons[min(n%10/4, 2)]))
	}
	return errors.Join(s.Close(ctx), p.Close(ctx))
}

func order(n int) *message.Message {
	dishes, cities := []string{"pizza", "salad", "ramen", "curry", "tacos"}, []string{"Lisbon", "Oslo", "Turin"}
	return &message.Message{
		Body:   fmt.Appendf(nil, "order %d: %d x %s", 1000+n, 1+n%4, dishes[n%len(dishes)]),
		Fields: []message.Field{{Name: "city", Value: message.String(cities[n%len(cities)])}},
	}
}

// publish sends between 40 and 200 messages a second.
func publish(ctx context.Context, p *client.Publisher) {
	began, n := time.Now(), 0
	for now := range time.Tick(100 * time.Millisecond) {
		for range int(12 + 8*math.Sin(now.Sub(began).Seconds()/swing.Seconds())) {
			p.PublishAsync(ctx, order(n))
			n++
		}
	}
}

// waitAsCourier waits for messages as a worker behind a gateway does.
func waitAsCourier(ctx context.Context, c *client.Client) {
	o := client.TakeOptions{Wait: time.Hour, Caller: &client.Caller{ID: 7, Name: "courier " + *text, Address: "192.0.2.7:40000"}}
	_, err := c.Take(ctx, "sensors", "sensor-00003", o)
	log.Print("the courier has ended: ", err) // the test suspends the cluster
}

func consume(ctx context.Context, s *client.Subscription, work time.Duration) {
	for {
		d := must(s.Receive(ctx))
		<-time.After(work)
		if err := d.Ack(); err != nil {
			log.Print(err) // the test suspends the cluster and disconnects clients
		}
	}
}
