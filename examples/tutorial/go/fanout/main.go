// Command fanout is step 2 of docs/start/patterns.md: each of two durables gets the same message.
// Its optional argument has the addresses of the servers.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"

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

	kitchen, err := c.Subscribe(ctx, "default", client.Durable("tutorial-kitchen"))
	if err != nil {
		return err
	}
	billing, err := c.Subscribe(ctx, "default", client.Durable("tutorial-billing"))
	if err != nil {
		return err
	}
	_, err = c.Publish(ctx, "default", &message.Message{Body: []byte("margherita")})
	if err != nil {
		return err
	}

	for _, service := range []*client.Subscription{kitchen, billing} {
		order, err := service.Receive(ctx)
		if err != nil {
			return err
		}
		name := order.Durable()
		fmt.Printf("%s got %s\n", name, order.Body())
		// The other durable keeps the message.
		err = order.AckSync(ctx)
		if err != nil {
			return err
		}
		if err := c.Admin().DeleteDurable(ctx, "default", name); err != nil { // a real service keeps its durable
			return err
		}
	}
	return nil
}
