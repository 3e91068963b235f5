package main

import (
	"context"
	"log"
	"strconv"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// charger charges a card. An order can be delivered more than once, so the payment provider gets its
// number as an idempotency key. The id of the message would not do: a dead letter returns from a
// redrive with a new id, and the card would be charged again.
type charger func(ctx context.Context, number, card string, cents int64) error

// billing bills orders. Any number of instances may run at once.
type billing struct {
	c      *client.Client
	totals *client.Map // the cents that each customer has spent
	charge charger
}

// runBilling bills orders until ctx ends. Then it finishes those that it has begun.
func runBilling(ctx context.Context, c *client.Client, charge charger) error {
	totals, err := c.Map(ctx, "totals", "totals")
	if err != nil {
		return err
	}
	s, err := c.Subscribe(ctx, "orders", client.Durable("billing"), client.Shared())
	if err != nil {
		return err
	}
	b := &billing{c, totals, charge}

	// The handlers get a context that outlives ctx, so that a stop does not interrupt a payment.
	work, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	consumed := make(chan error, 1)
	go func() { consumed <- s.Consume(work, b.bill, client.Workers(4), client.OnFailure(logFailure)) }()
	select {
	case err := <-consumed:
		return err
	case <-ctx.Done():
	}
	limit, cancel := context.WithTimeout(work, 20*time.Second)
	defer cancel()
	if err := s.Drain(limit); err != nil {
		return err // the cluster delivers the unfinished orders again
	}
	return <-consumed
}

// bill handles one order. After an error the order is delivered again, and the customer's later orders
// wait. After the third error it becomes a dead letter.
func (b *billing) bill(ctx context.Context, d client.Delivery) error {
	customer := d.Key()
	number, _ := d.Text("number")
	card, hasCard := d.Text("card")
	cents, hasCents := d.Int("cents")
	if customer == "" || number == "" || !hasCard || !hasCents {
		log.Printf("order %s of %s is incomplete", number, customer)
		return d.Reject("an order needs a key, a number, a card and cents") // a dead letter at once: no retry can help
	}
	if err := b.charge(ctx, number, card, cents); err != nil {
		return err
	}

	before, err := b.totals.Get(ctx, customer)
	if err != nil {
		return err
	}
	total := cents
	if before.Exists() {
		spent, err := strconv.ParseInt(string(before.Value), 10, 64)
		if err != nil {
			return err
		}
		total += spent
	}

	// All of this happens, or nothing. So each order counts once and has one invoice, also after a crash.
	invoice := (&message.Message{Key: customer}).SetString("order", number).SetInt("cents", cents).SetInt("total", total)
	_, err = b.c.Tx().
		ExpectVersion(b.totals, customer, before.Version()).
		Put(b.totals, customer, strconv.AppendInt(nil, total, 10)).
		Publish("invoices", invoice).
		Ack(d).
		Commit(ctx)
	if err == nil {
		log.Printf("order %s of %s is billed: %d cents, %d in all", number, customer, cents, total)
	}
	return err
}

func logFailure(d client.Delivery, err error) {
	number, _ := d.Text("number")
	log.Printf("order %s of %s failed at try %d: %v", number, d.Key(), d.FailedDeliveries()+1, err)
}
