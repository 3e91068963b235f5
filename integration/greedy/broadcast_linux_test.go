//go:build integration && disks

package greedy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	perdure "github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// broadcaster is a protocol.
type broadcaster struct {
	// listen subscribes to a durable or a queue at a server. Its receive returns the size of the first message.
	listen  func(ctx context.Context, f *cappedFleet, n *harness.Node, name string) (receive func() (int, error), err error)
	publish func(f *cappedFleet, body []byte) error
}

var broadcasters = map[string]broadcaster{
	"Go": {listenInGo, publishInGo}, "HTTP": {listenOverHTTP, publishInGo}, "AMQP": {listenOverAMQP, publishOverAMQP},
}

// TestBroadcastUnderMemoryCap sends one message to many consumers: those of the small case are at one follower, the others at all servers.
// Its copies are larger than the memory of a server.
func TestBroadcastUnderMemoryCap(t *testing.T) {
	consumers, size, mib := 64, 8_000_000, 256
	if *allBacklogs {
		consumers, size, mib = 200, 15_000_000, 512
	}
	for _, name := range []string{"Go", "HTTP", "AMQP", "Go zstd", "HTTP zstd", "AMQP zstd"} {
		way, compression, _ := strings.Cut(name, " ")
		if way != "AMQP" && !*allBacklogs {
			continue
		}
		protocol, key := broadcasters[way], "compression: "+cmp.Or(compression, "none")
		t.Run(name, func(t *testing.T) {
			definition := `
realm: tests
amqp: {vhosts: [{name: /, cluster: main, ` + key + `}]}
clusters:
  - name: main
    election_timeout: 3s
    stores:
      - name: news
        endpoint: true
        max_message_size: 16MiB
        ` + key + `
        durables:
`
			for i := range consumers {
				definition += fmt.Sprintf("          - {name: d%d, type: shared, ack_timeout: 10s}\n", i) // most deliveries wait longer for room
			}
			f := startCapped(t, definition, mib, mib, mib)
			if f != nil {
				f.step("broadcast", func() { f.broadcast(protocol, consumers, size) })
			}
		})
	}
}

func (f *cappedFleet) broadcast(protocol broadcaster, consumers, size int) {
	results := make(chan error, consumers)
	servers := f.Nodes
	if !*allBacklogs {
		servers = []*harness.Node{f.Other(f.Leader("main"))}
	}
	for i := range consumers {
		receive, err := protocol.listen(f.ctx, f, servers[i%len(servers)], fmt.Sprint("d", i))
		f.check(err)
		go func() {
			got, err := receive()
			if err == nil && got != size {
				err = fmt.Errorf("consumer %d has got %d bytes", i, got)
			}
			results <- err
		}()
	}
	f.check(protocol.publish(f, []byte(strings.Repeat("a", size))))
	for range consumers {
		f.check(<-results)
	}
	for _, n := range f.Nodes {
		if text := n.LogText(); strings.Contains(text, "ended requests") || strings.Contains(text, "ended a connection") {
			f.t.Errorf("%s has ended a consumer that reads", n.Name)
		}
	}
}

func publishInGo(f *cappedFleet, body []byte) error {
	_, err := f.client.Publish(f.ctx, "news", &message.Message{Body: body})
	return err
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

// listenOverHTTP repeats a receive that has no message, or that the server says to repeat, as the packages do.
func listenOverHTTP(ctx context.Context, _ *cappedFleet, n *harness.Node, durable string) (func() (int, error), error) {
	url := n.URL() + "/v1/endpoints/news/durables/" + durable + "/receive?lease=1h"
	return func() (int, error) {
		for {
			answer, err := http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, http.MethodPost, url, nil)))
			if err != nil {
				return 0, err
			}
			text, err := io.ReadAll(answer.Body)
			_ = answer.Body.Close() // it was read
			_, body, found := bytes.Cut(text, []byte(`"failed_deliveries":0,"fields":{},"headers":{},"body":"`))
			switch {
			case err != nil:
				return 0, err
			case found:
				return bytes.IndexByte(body, '"'), nil
			case !bytes.Contains(text, []byte(`"messages":[]`)) && !bytes.Contains(text, []byte(`"retryable":true`)):
				return 0, fmt.Errorf("%s: %.300s", durable, text)
			}
		}
	}, nil
}

func (f *cappedFleet) channelAt(n *harness.Node) *amqp.Channel {
	conn, err := amqp.Dial(n.AMQPURL())
	f.check(err)
	f.t.Cleanup(func() { _ = conn.Close() }) // the test has its result
	ch, err := conn.Channel()
	f.check(err)
	return ch
}

func publishOverAMQP(f *cappedFleet, body []byte) error {
	return f.channelAt(f.Leader("main")).PublishWithContext(f.ctx, "amq.fanout", "", false, false, amqp.Publishing{Body: body})
}

func listenOverAMQP(ctx context.Context, f *cappedFleet, n *harness.Node, queue string) (func() (int, error), error) {
	ch := f.channelAt(n)
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	f.check(errors.Join(err, ch.QueueBind(queue, "", "amq.fanout", false, nil)))
	deliveries, err := ch.ConsumeWithContext(ctx, queue, "", false, false, false, false, nil)
	return func() (int, error) {
		d, open := <-deliveries
		if !open {
			return 0, fmt.Errorf("the consumer of %s has ended", queue)
		}
		return len(d.Body), d.Ack(false)
	}, err
}
