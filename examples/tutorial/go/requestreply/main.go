// Command requestreply is step 5 of docs/start/patterns.md: a caller waits for the answer of a worker.
// Its optional argument has the addresses of the servers.
package main

import (
	"cmp"
	"context"
	"errors"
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

// answer replies before Consume acknowledges the request. So if this worker dies, another one gets the request.
func answer(ctx context.Context, request client.Delivery) error {
	if !request.IsRequest() {
		return nil // the durable also gets the ordinary messages of its store
	}
	price := fmt.Appendf(nil, "%s costs 9 EUR", request.Body())
	_, err := request.Reply(ctx, &message.Message{Body: price})
	return err
}

func run(ctx context.Context, servers string) error {
	c, err := client.Connect(ctx, servers)
	if err != nil {
		return err
	}
	defer c.Close(ctx)

	prices, err := c.Subscribe(ctx, "default", client.Durable("tutorial-prices"), client.Shared())
	if err != nil {
		return err
	}
	stopped := make(chan error, 1)
	go func() { stopped <- prices.Consume(ctx, answer) }() // usually another program

	reply, err := c.Request(ctx, "default", &message.Message{Body: []byte("margherita")})
	if err != nil {
		return err
	}
	fmt.Printf("%s\n", reply.Body)

	if err := errors.Join(prices.Drain(ctx), <-stopped); err != nil {
		return err
	}
	return c.Admin().DeleteDurable(ctx, "default", "tutorial-prices") // a real service keeps its durable
}
