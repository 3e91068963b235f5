package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// airport is what the examples publish to.
const airport = `
realm: airport
clusters:
  - name: main
    durability: async
    services:
      - {name: main-1, server: s1}
    stores:
      - name: flights
        durables:
          - {name: delays, type: shared}
      - name: accounts
        durables:
          - {name: audit, type: standard}
      - name: seats
        durables:
          - {name: taken, type: map}
endpoints:
  - {name: seats, store: seats}
  - {name: flights, store: flights, subscribers: {worker: delays}, templates: [ftl.standard.template, ftl.shared.template]}
  - {name: accounts, store: accounts, default_durable: audit}
`

// start starts a server for an example. A program connects to servers that run, such as
// those of "perdure dev": 127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420.
func start() (addresses string, stop func()) {
	t := &perduretest.Example{}
	return perduretest.Start(t, perduretest.Realm(airport)).Addresses(), t.End
}

// publish publishes what an example receives.
func publish(ctx context.Context, c *client.Client, messages ...*message.Message) error {
	p, err := c.Publisher(ctx, "flights")
	if err != nil {
		return err
	}
	_, err = p.PublishBatch(ctx, messages)
	return err
}

// A worker writes one bill for each order, however often it is delivered.
func ExampleClient_Tx() {
	addresses, stop := start()
	defer stop()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)
	if err := publish(ctx, c, &message.Message{Body: []byte("flight 12 is late")}); err != nil {
		log.Fatal(err)
	}
	s, err := c.Subscribe(ctx, "flights", client.SubscriberName("worker"))
	if err != nil {
		log.Fatal(err)
	}
	d, err := s.Receive(ctx)
	if err != nil {
		log.Fatal(err)
	}
	bill := &message.Message{Body: fmt.Appendf(nil, "refund: %s", d.Body())}
	receipts, err := c.Tx().Publish("accounts", bill).Ack(d).Commit(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("stored in", receipts[0].Store)
	// Output: stored in accounts
}

// A passenger gets a seat and a bill, or neither.
func ExampleTx_Put() {
	addresses, stop := start()
	defer stop()
	ctx := context.Background()
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)
	seats, err := c.Map(ctx, "seats", "taken")
	if err != nil {
		log.Fatal(err)
	}
	for _, passenger := range []string{"Ada", "Bob"} {
		_, err := c.Tx().
			ExpectRevision(seats, "12A", 0). // the seat is free
			Put(seats, "12A", []byte(passenger)).
			Publish("accounts", new(message.Message).SetString("bill", passenger)).
			Commit(ctx)
		switch {
		case err == nil:
			fmt.Println(passenger, "has the seat")
		case errors.Is(err, client.ErrConflict):
			fmt.Println(passenger, "is too late")
		default:
			log.Fatal(err)
		}
	}
	// Output:
	// Ada has the seat
	// Bob is too late
}

// One call reads a field or a header.
func ExampleDelivery() {
	addresses, stop := start()
	defer stop()
	ctx := context.Background()
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)
	m := new(message.Message).SetString("origin", "LAS").SetInt("delay", 12).SetHeader("source", "tower")
	if err := publish(ctx, c, m.Set("gates", message.Strings([]string{"B4", "B5"}))); err != nil {
		log.Fatal(err)
	}
	s, err := c.Subscribe(ctx, "flights", client.Durable("delays"))
	if err != nil {
		log.Fatal(err)
	}
	d, err := s.Receive(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(d.Text("origin"))
	fmt.Println(d.Int("delay"))
	fmt.Println(d.Int("seats")) // there is no such field
	fmt.Println(d.Field("gates").AsStrings())
	fmt.Println(d.Header("source"))
	// Output:
	// LAS true
	// 12 true
	// 0 false
	// [B4 B5] true
	// tower true
}

func ExampleConnect() {
	addresses, stop := start()
	defer stop()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	c, err := client.Connect(ctx, addresses, client.WithName("billing"))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(context.Background())
	fmt.Println("connected")
	// Output: connected
}

func ExamplePublisher_Publish() {
	addresses, stop := start()
	defer stop()
	ctx := context.Background()
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)
	p, err := c.Publisher(ctx, "flights")
	if err != nil {
		log.Fatal(err)
	}
	m := new(message.Message).SetString("origin", "LAS").SetInt("delay", 12)
	switch receipt, err := p.Publish(ctx, m); {
	case err == nil:
		fmt.Println("stored as", receipt.ID)
	case errors.Is(err, client.ErrOutcomeUnknown):
		fmt.Println("perhaps stored:", err)
	default:
		fmt.Println("not stored:", err)
	}
	// Output: stored as 1
}

func ExamplePublisher_PublishAsync() {
	addresses, stop := start()
	defer stop()
	ctx := context.Background()
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)
	p, err := c.Publisher(ctx, "flights")
	if err != nil {
		log.Fatal(err)
	}
	m := &message.Message{}
	for i := range 1000 {
		m.Body = fmt.Append(m.Body[:0], i)
		p.PublishAsync(ctx, m) // waits only while the window is full
	}
	if err := p.Flush(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("all are stored")
	// Output: all are stored
}

func ExamplePublisher_PublishBatch() {
	addresses, stop := start()
	defer stop()
	ctx := context.Background()
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)
	p, err := c.Publisher(ctx, "accounts", client.WithRetry(5*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	// Both are stored, or neither is.
	receipts, err := p.PublishBatch(ctx, []*message.Message{
		new(message.Message).SetString("account", "a").SetInt("change", -5),
		new(message.Message).SetString("account", "b").SetInt("change", 5),
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(receipts), "changes are stored")
	// Output: 2 changes are stored
}

func ExampleSubscription_Receive() {
	addresses, stop := start()
	defer stop()
	ctx := context.Background()
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)
	s, err := c.Subscribe(ctx, "flights", client.Durable("billing"), client.Match(`{"origin":"LAS"}`))
	if err != nil {
		log.Fatal(err)
	}
	if err := publish(ctx, c,
		(&message.Message{Body: []byte("to Reno")}).SetString("origin", "LAS"),
		(&message.Message{Body: []byte("to Rome")}).SetString("origin", "JFK"),
		(&message.Message{Body: []byte("to Oslo")}).SetString("origin", "LAS"),
	); err != nil {
		log.Fatal(err)
	}
	for range 2 {
		d, err := s.Receive(ctx)
		if err != nil {
			log.Fatal(err) // ErrForceClosed: a newer subscriber took over the durable
		}
		fmt.Printf("%s\n", d.Body())
		if err := d.AckSync(ctx); err != nil {
			log.Print(err) // the message is delivered again
		}
	}
	// Output:
	// to Reno
	// to Oslo
}

func ExampleSubscription_All() {
	addresses, stop := start()
	defer stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(context.Background())
	s, err := c.Subscribe(ctx, "flights", client.SubscriberName("worker"), client.Shared())
	if err != nil {
		log.Fatal(err)
	}
	if err := publish(ctx, c, new(message.Message).SetString("origin", "LAS")); err != nil {
		log.Fatal(err)
	}
	for d, err := range s.All(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		origin, _ := d.Text("origin")
		fmt.Println(origin)
		if err := d.Ack(); err != nil {
			log.Fatal(err)
		}
		break // or go on until ctx ends
	}
	// Output: LAS
}

func ExampleSubscription_Consume() {
	addresses, stop := start()
	defer stop()
	ctx := context.Background()
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)
	s, err := c.Subscribe(ctx, "flights", client.Durable("delays"), client.Shared(), client.Prefetch(64))
	if err != nil {
		log.Fatal(err)
	}
	if err := publish(ctx, c, &message.Message{Body: []byte("an hour late")}); err != nil {
		log.Fatal(err)
	}
	enough := make(chan struct{})
	go func() {
		<-enough
		if err := s.Drain(ctx); err != nil { // ends Consume when all handlers are done
			log.Print(err)
		}
	}()
	err = s.Consume(ctx, func(ctx context.Context, d client.Delivery) error {
		if d.FailedDeliveries() > 5 { // DeliveryCount also counts deliveries that may have happened
			return park(ctx, d) // store it elsewhere: when this returns nil, the message is acknowledged
		}
		if err := process(ctx, d.Body()); err != nil {
			return err // it comes again, later each time
		}
		fmt.Printf("%s: done\n", d.Body())
		close(enough) // there is only this one
		return nil
	}, client.Workers(4))
	if err != nil {
		log.Fatal(err)
	}
	// Output: an hour late: done
}

func process(context.Context, []byte) error { return nil }

func park(context.Context, client.Delivery) error { return nil }

func ExampleAdmin_ApplyRealm() {
	addresses, stop := start()
	defer stop()
	ctx := context.Background()
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)
	document := []byte("realm: demo\nstores: none\n")
	plan, err := c.Admin().ApplyRealm(ctx, document, "realm.yaml")
	var e *client.Error
	if errors.As(err, &e) && len(e.Problems) > 0 {
		for _, p := range e.Problems {
			fmt.Printf("realm.yaml:%d:%d: %s: %s\n", p.Line, p.Column, p.Path, p.Message)
		}
		return
	}
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("revision", plan.Revision)
	// Output: realm.yaml:2:1: stores: unknown key; the keys here are amqp, clusters, endpoints, links, read_write, realm, security, sites
}

// Compare errors with errors.Is, or use the stable Reason.
func ExampleError() {
	err := error(&client.Error{Reason: "STORE_FULL", Retryable: true})
	fmt.Println(errors.Is(err, client.ErrStoreFull))
	fmt.Println(err)
	// Output:
	// true
	// client: STORE_FULL: the store is full
}
