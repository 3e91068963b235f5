//go:build integration

package integration

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"runtime"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

var starvedFor = flag.Duration("starved", 0, "how long TestStarvedServersStayHealthy runs; 0 skips it")

// starvedRound is the number of messages of 1 KiB that a client publishes before it consumes them.
const starvedRound = 2000

// Clients work as fast as they can, beside a busy loop on each core. No server may take that for a fault.
// The busy loops would disturb other tests, so only "make starved" runs this one.
func TestStarvedServersStayHealthy(t *testing.T) {
	if *starvedFor == 0 {
		t.Log("make starved runs this test")
		return
	}
	f := harness.New(t, 3)
	f.ServeAMQP()
	f.ServeHTTP()
	f.StartAll()
	modes := []string{"sync", "async", "memory"}
	definition := "realm: tests\namqp: {vhosts: [{name: /, cluster: sync}]}\nclusters:\n"
	for _, mode := range modes {
		definition += fmt.Sprintf("- {name: %s, durability: %[1]s, stores: [{name: %[1]s, endpoint: true, durables: [{name: all, type: shared}]}]}\n", mode)
	}
	f.Apply(definition)
	ctx := within(t, *starvedFor+3*time.Minute)
	rounds := map[string]func() error{}
	for i, n := range f.Nodes {
		n.Ready()
		rounds["Go, "+modes[i]] = bulkRound(ctx, t, f, modes[i])
		rounds["AMQP at "+n.Name] = queueRound(ctx, t, n)
		rounds["readiness of "+n.Name] = func() error { return readyRound(ctx, n) }
	}
	for range runtime.NumCPU() {
		loop := exec.CommandContext(t.Context(), "sh", "-c", "while kill -0 $PPID; do :; done")
		if err := loop.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = loop.Wait() }) // the context has killed it
	}
	began := time.Now()
	var clients sync.WaitGroup
	for name, round := range rounds {
		clients.Go(func() {
			n := 0
			for ; time.Since(began) < *starvedFor && !t.Failed(); n++ {
				if err := round(); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			t.Logf("%s: %d rounds", name, n)
		})
	}
	clients.Wait()
	page, err := admin.New(f.Client()).Events(ctx, admin.EventsRequest{Since: began})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range page.Events {
		t.Logf("%+v", e)
		if e.Severity == "error" || e.Kind == "disk-slow" || e.Kind == "server-cut-off" {
			t.Errorf("a server reports %s", e.Kind)
		}
	}
}

func bulkRound(ctx context.Context, t *testing.T, f *harness.Fleet, endpoint string) func() error {
	c := f.Client()
	p, err := c.Publisher(ctx, endpoint)
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.Subscribe(ctx, endpoint, client.Durable("all"))
	if err != nil {
		t.Fatal(err)
	}
	m := &message.Message{Body: make([]byte, 1024)}
	return func() error {
		for range starvedRound {
			p.PublishAsync(ctx, m)
		}
		if err := p.Flush(ctx); err != nil {
			return err
		}
		for range starvedRound {
			d, err := s.Receive(ctx)
			if err != nil {
				return err
			}
			if err := d.Ack(); err != nil {
				return err
			}
		}
		return nil
	}
}

func queueRound(ctx context.Context, t *testing.T, n *harness.Node) func() error {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	conn, err := rabbit.Dial(n.AMQPURL())
	must(err)
	t.Cleanup(func() { _ = conn.Close() })
	closed := conn.NotifyClose(make(chan *rabbit.Error, 1))
	ch, err := conn.Channel()
	must(err)
	_, err = ch.QueueDeclare(n.Name, true, false, false, false, nil)
	must(errors.Join(err, ch.Confirm(false)))
	confirms := ch.NotifyPublish(make(chan rabbit.Confirmation, starvedRound))
	deliveries, err := ch.ConsumeWithContext(ctx, n.Name, "", false, false, false, false, nil)
	must(err)
	m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: make([]byte, 1024)}
	return func() error {
		for range starvedRound {
			if err := ch.PublishWithContext(ctx, "", n.Name, false, false, m); err != nil {
				return err
			}
		}
		for range starvedRound {
			select {
			case why := <-closed:
				return fmt.Errorf("the connection has ended: %v", why)
			case <-ctx.Done():
				return ctx.Err()
			case c := <-confirms:
				if !c.Ack {
					return errors.New("the server has not confirmed a message")
				}
			}
			if err := (<-deliveries).Ack(false); err != nil {
				return err
			}
		}
		return nil
	}
}

// readyRound asks the data API, as a balancer does.
func readyRound(ctx context.Context, n *harness.Node) error {
	harness.Pause(200 * time.Millisecond)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+"/readyz", nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", answer.Status, text)
	}
	return errors.Join(err, answer.Body.Close())
}
