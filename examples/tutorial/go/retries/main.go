// Command retries is step 4 of docs/start/patterns.md: an order that fails three times becomes a dead letter.
// Its optional argument has the addresses of the servers.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

func main() {
	flag.Parse()
	servers := cmp.Or(flag.Arg(0), "127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420")
	if err := run(context.Background(), servers); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, servers string) error {
	c, err := client.Connect(ctx, servers)
	if err != nil {
		return err
	}
	defer c.Close(ctx)

	rules := client.Rules{MaxDeliveries: 3, Backoff: []time.Duration{time.Second / 2}, DeadLetter: "dead-letters", KeyOrder: true}
	oven, err := c.Subscribe(ctx, "default", client.Durable("tutorial-oven"), client.Shared(), client.WithRules(rules))
	if err != nil {
		return err
	}
	// Both orders have the same key, so the second waits until the first is acknowledged or a dead letter.
	for _, pizza := range []string{"hawaii", "margherita"} {
		_, err = c.Publish(ctx, "default", &message.Message{Key: "table-7", Body: []byte(pizza)})
		if err != nil {
			return err
		}
	}

	work, stop := context.WithCancel(ctx)
	defer stop()
	err = oven.Consume(work, func(_ context.Context, order client.Delivery) error {
		pizza := string(order.Body())
		if pizza == "hawaii" {
			fmt.Printf("attempt %d: no pineapple\n", order.FailedDeliveries()+1)
			return errors.New("no pineapple")
		}
		fmt.Println("baked", pizza)
		stop()
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		return err
	}

	// A real service keeps its durable. The dead letter stays in its own store.
	return c.Admin().DeleteDurable(ctx, "default", "tutorial-oven")
}
