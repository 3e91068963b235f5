// Command subjects is step 3 of docs/start/patterns.md: durables choose their messages by patterns.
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

	europe, err := c.Subscribe(ctx, "default", client.Durable("tutorial-europe"), client.Subjects("orders.eu.>"))
	if err != nil {
		return err
	}
	fresh, err := c.Subscribe(ctx, "default", client.Durable("tutorial-new"), client.Subjects("orders.*.new"))
	if err != nil {
		return err
	}
	// Neither durable wants the first subject, and both want the second.
	for _, subject := range []string{"orders.us.paid", "orders.eu.new", "orders.eu.paid", "orders.us.new"} {
		order := &message.Message{Body: []byte("margherita")}
		_, err = c.Publish(ctx, "default", order.SetSubject(subject))
		if err != nil {
			return err
		}
	}

	for _, service := range []*client.Subscription{europe, fresh} {
		for range 2 {
			order, err := service.Receive(ctx)
			if err != nil {
				return err
			}
			subject, _ := order.Text(message.SubjectField)
			fmt.Println(order.Durable(), "got", subject)
			if err := order.AckSync(ctx); err != nil {
				return err
			}
		}
	}

	// A real service keeps its durable.
	if err := c.Admin().DeleteDurable(ctx, "default", "tutorial-europe"); err != nil {
		return err
	}
	return c.Admin().DeleteDurable(ctx, "default", "tutorial-new")
}
