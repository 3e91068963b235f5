// Command worker bakes the pizzas of the durable "pizzas", one at a time.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/perdure/perdure/client"
)

func main() {
	ctx := context.Background()
	c, err := client.Connect(ctx, "127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420")
	if err != nil {
		log.Fatal(err)
	}
	pizzas, err := c.Subscribe(ctx, "default", client.Durable("pizzas"), client.Shared())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("worker", os.Getpid(), "waits for orders")
	log.Fatal(pizzas.Consume(ctx, bake, client.CancelOnLoss()))
}

func bake(ctx context.Context, order client.Delivery) error {
	pizza := string(order.Body())
	fmt.Println("baking", pizza)
	baking := time.Second
	if pizza == "calzone" {
		baking = 20 * time.Second
	}
	select {
	case <-time.After(baking):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	fmt.Println("baked", pizza)
	return nil // acknowledges the order
}
