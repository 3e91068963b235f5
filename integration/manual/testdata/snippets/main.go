// Command snippets runs one of the snippets of a page:
//
//	snippets ADDRESSES NAME
//
// The test adds a file for each snippet. A snippet that consumes messages runs until it has
// acknowledged all of them, and then gets the signal of Ctrl-C. One that follows values gets
// the signal when it has logged a line.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"time"

	"github.com/perdure/perdure/client"
)

// The endpoint and the durable of the page.
const endpoint, durable = "orders", "picking"

// snippet is the body of a function with the names that the page uses.
type snippet struct {
	subscribed bool // it uses a subscription, and makes none
	consumes   bool
	publishes  bool
	follows    bool
	run        func(ctx context.Context, c *client.Client, p *client.Publisher, s *client.Subscription) error
}

var snippets = map[string]snippet{}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	err := run(ctx, os.Args[1], snippets[os.Args[2]])
	if err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func run(ctx context.Context, addresses string, code snippet) error {
	c, err := client.Connect(ctx, addresses)
	if err != nil {
		return err
	}
	defer c.Close(context.WithoutCancel(ctx))
	var p *client.Publisher
	if code.publishes {
		if p, err = c.Publisher(ctx, endpoint); err != nil {
			return err
		}
	}
	var s *client.Subscription
	if code.subscribed {
		if s, err = c.Subscribe(ctx, endpoint, client.Durable(durable), client.Shared()); err != nil {
			return err
		}
	}
	if code.consumes {
		go interruptWhenDone(ctx, c)
	}
	if code.follows {
		log.SetOutput(interrupter{})
		defer log.SetOutput(os.Stderr)
	}
	return code.run(ctx, c, p, s)
}

// interrupter is standard error, and interrupts the process after each write.
type interrupter struct{}

func (interrupter) Write(line []byte) (int, error) {
	defer interrupt()
	return os.Stderr.Write(line)
}

// interruptWhenDone interrupts the process when every message is acknowledged.
func interruptWhenDone(ctx context.Context, c *client.Client) {
	for pending(ctx, c) {
		time.Sleep(20 * time.Millisecond)
	}
	interrupt()
}

// interrupt sends this process the signal of Ctrl-C.
func interrupt() {
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Signal(os.Interrupt)
	}
	if err != nil {
		panic(err)
	}
}

// pending reports whether the durable may have messages that are not acknowledged.
func pending(ctx context.Context, c *client.Client) bool {
	status, err := c.Admin().Status(ctx)
	if err != nil {
		return true // ask again
	}
	for _, cluster := range status.Clusters {
		for _, store := range cluster.Stores {
			for _, d := range store.Durables {
				if d.Name == durable {
					return d.Pending > 0
				}
			}
		}
	}
	return true
}
