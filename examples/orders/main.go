package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

func main() {
	servers := flag.String("connect", "127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420", "addresses of servers")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *servers)
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

// run places some orders, and bills orders until ctx ends.
func run(ctx context.Context, servers string) error {
	c, err := client.Connect(ctx, servers, client.WithName("billing"))
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	err = place(ctx, c,
		order("ada", "busy", 1200),
		order("ada", "good", 300), // waits for her first order
		order("bob", "expired", 500),
		order("bob", "good", 800), // waits until his first order is a dead letter
		(&message.Message{Key: "cy"}).SetString("number", rand.Text()).SetString("card", "good"),
	)
	if err != nil {
		return err
	}
	return runBilling(ctx, c, new(bank).charge)
}

// order returns an order. The customer is its key. It gets its number here, once, and keeps it in every copy.
func order(customer, card string, cents int64) *message.Message {
	return (&message.Message{Key: customer}).SetString("number", rand.Text()).SetString("card", card).SetInt("cents", cents)
}

// place stores all orders, or none.
func place(ctx context.Context, c *client.Client, orders ...*message.Message) error {
	p, err := c.Publisher(ctx, "orders")
	if err != nil {
		return err
	}
	_, err = p.PublishBatch(ctx, orders)
	return errors.Join(err, p.Close(ctx))
}

// bank stands in for a payment provider.
type bank struct{ asked sync.Map }

func (b *bank) charge(_ context.Context, number, card string, _ int64) error {
	switch _, again := b.asked.LoadOrStore(number, true); {
	case card == "expired":
		return errors.New("the card has expired")
	case card == "busy" && !again:
		return errors.New("the bank is busy")
	}
	return nil
}
