// Command workqueue is step 1 of docs/start/patterns.md: two workers share the orders of one durable.
// Its optional argument has the addresses of the servers.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"slices"
	"strings"
	"sync"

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

	// Create the durable first: a store keeps a message only if a durable wants it.
	orders, err := c.Subscribe(ctx, "default", client.Durable("tutorial-orders"), client.Shared())
	if err != nil {
		return err
	}
	pizzas := []string{"funghi", "margherita", "tonno"}
	for _, pizza := range pizzas {
		_, err = c.Publish(ctx, "default", &message.Message{Body: []byte(pizza)})
		if err != nil {
			return err
		}
		fmt.Println("ordered", pizza)
	}

	work, stop := context.WithCancel(ctx)
	defer stop()
	var mu sync.Mutex // guards baked
	var baked []string
	bake := func(_ context.Context, order client.Delivery) error {
		mu.Lock()
		defer mu.Unlock()
		baked = append(baked, string(order.Body()))
		if len(baked) == len(pizzas) {
			stop()
		}
		return nil // acknowledges the order
	}
	err = orders.Consume(work, bake, client.Workers(2))
	if !errors.Is(err, context.Canceled) {
		return err
	}
	slices.Sort(baked) // the workers finish in any order
	fmt.Println("baked", strings.Join(baked, ", "))

	// A real service keeps its durable, so that orders wait while it is down.
	return c.Admin().DeleteDurable(ctx, "default", "tutorial-orders")
}
