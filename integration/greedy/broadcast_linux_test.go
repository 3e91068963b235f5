//go:build integration && disks

package greedy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	perdure "github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// A consumerKind subscribes to a durable of the store news at a server. Its receive returns the size of the first message.
type consumerKind func(ctx context.Context, f *cappedFleet, n *harness.Node, durable string) (receive func() (int, error), err error)

// TestBroadcastUnderMemoryCap sends one message to consumers at all servers. Its copies are larger than the memory of a server.
func TestBroadcastUnderMemoryCap(t *testing.T) {
	consumers, size, mib := 48, 6_000_000, 256
	if *allBacklogs {
		consumers, size, mib = 200, 15_000_000, 512
	}
	for name, listen := range map[string]consumerKind{"Go": listenInGo, "AMQP": listenOverAMQP} {
		if name != "AMQP" && !*allBacklogs {
			continue
		}
		t.Run(name, func(t *testing.T) {
			definition := `
realm: tests
amqp: {vhosts: [{name: /, cluster: main}]}
clusters:
  - name: main
    election_timeout: 3s
    stores:
      - name: news
        endpoint: true
        max_message_size: 16MiB
        durables:
`
			for i := range consumers {
				definition += fmt.Sprintf("          - {name: d%d, type: shared}\n", i)
			}
			f := startCapped(t, definition, mib, mib, mib)
			if f != nil {
				f.step("broadcast", func() { f.broadcast(listen, consumers, size) })
			}
		})
	}
}

func (f *cappedFleet) broadcast(listen consumerKind, consumers, size int) {
	results := make(chan error, consumers)
	for i := range consumers {
		receive, err := listen(f.ctx, f, f.Nodes[i%len(f.Nodes)], fmt.Sprint("d", i))
		f.check(err)
		go func() {
			got, err := receive()
			if err == nil && got != size {
				err = fmt.Errorf("consumer %d has got %d bytes", i, got)
			}
			results <- err
		}()
	}
	_, err := f.client.Publish(f.ctx, "news", &message.Message{Body: []byte(strings.Repeat("a", size))})
	f.check(err)
	for range consumers {
		f.check(<-results)
	}
	for _, n := range f.Nodes {
		if text := n.LogText(); strings.Contains(text, "ended requests") || strings.Contains(text, "ended a connection") {
			f.t.Errorf("%s has ended a consumer that reads", n.Name)
		}
	}
}

func listenInGo(ctx context.Context, f *cappedFleet, n *harness.Node, durable string) (func() (int, error), error) {
	c, err := perdure.Connect(ctx, n.Client, perdure.WithProxy(perdure.ProxyAlways))
	if err != nil {
		return nil, err
	}
	f.t.Cleanup(func() { _ = c.Close(ctx) }) // ctx has ended, so it does not wait
	s, err := c.Subscribe(ctx, "news", perdure.Durable(durable))
	return func() (int, error) {
		d, err := s.Receive(ctx)
		if err != nil {
			return 0, err
		}
		if d.DeliveryCount() > 0 {
			return 0, errors.New("the first delivery was lost")
		}
		return len(d.Body()), d.AckSync(ctx)
	}, err
}

func listenOverAMQP(ctx context.Context, f *cappedFleet, n *harness.Node, durable string) (func() (int, error), error) {
	conn, err := amqp.Dial(n.AMQPURL())
	if err != nil {
		return nil, err
	}
	f.t.Cleanup(func() { _ = conn.Close() }) // the test has its result
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	deliveries, err := ch.ConsumeWithContext(ctx, "perdure:news/"+durable, "", false, false, false, false, nil)
	return func() (int, error) {
		d, open := <-deliveries
		if !open || d.Redelivered {
			return 0, fmt.Errorf("the consumer of %s has ended, or has lost its first delivery", durable)
		}
		return len(d.Body), d.Ack(false)
	}, err
}
