//go:build clients && linux

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

const rotationRealm = `realm: tests
clusters:
  - name: main
    durability: async
    client_timeout: 30s
    stores:
      - {name: go, endpoint: true, durables: [{name: work, type: shared}, {name: seats, type: map}]}
      - {name: python, endpoint: true, durables: [{name: work, type: shared}, {name: seats, type: map}]}
      - {name: typescript, endpoint: true, durables: [{name: work, type: shared}, {name: seats, type: map}]}
amqp: {vhosts: [{name: /, cluster: main}]}
security:
  users:
    - {name: admin, allow: [{may: [write-realm]}]}
    - {name: shop, allow: [{may: [publish, subscribe, create-durables], endpoints: ['*']}, {may: [coordinate], clusters: [main]}]}
`

// TestRotation follows "Rotate a password" in docs/operate/security.md, while a service in each language publishes and consumes. No call fails.
func TestRotation(t *testing.T) {
	t.Parallel()
	const first, second = "the first password", "the second password"
	f := newFleet(t)
	f.ServeAMQP()
	f.StartAll()
	for _, user := range []string{"admin", "shop"} {
		_, err := admin.New(f.Client()).AddUser(t.Context(), user, first)
		must(t, err)
	}
	f.Apply(rotationRealm)
	file := write(t, "password", []byte(first+"\n"))
	read := func(context.Context) (string, error) {
		text, err := os.ReadFile(file)
		return strings.TrimSpace(string(text)), err
	}
	var conn *amqp.Connection
	harness.Await(t, patience, "an AMQP connection", func(context.Context) (err error) {
		conn, err = amqp.DialConfig("amqp://"+f.Nodes[2].AMQP, amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "shop", Password: first}}})
		return err
	})
	native := f.Client(client.WithCredentials(client.PasswordSource("shop", read)))

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer conn.Close()
	defer stop()
	var rounds [2]atomic.Int64
	for i, serve := range []func(round func()) error{
		func(round func()) error { return serveInGo(ctx, native, round) },
		func(round func()) error { return serveInAMQP(conn, round) },
	} {
		running.Go(func() {
			if err := serve(func() { rounds[i].Add(1) }); ctx.Err() == nil {
				t.Errorf("service %d has ended: %v", i, err)
				stop()
			}
		})
	}
	var programs []*process
	for i, l := range languages {
		programs = append(programs, start(t, l.command("rotation", f.Nodes[i].URL(), file)))
	}
	allWork := func() {
		t.Helper()
		for _, p := range programs {
			p.await("round", strings.Count(p.output(), "round")+20)
		}
		before := [2]int64{rounds[0].Load(), rounds[1].Load()}
		harness.Await(t, patience, "the services in Go and AMQP", func(context.Context) error {
			if ctx.Err() == nil && min(rounds[0].Load()-before[0], rounds[1].Load()-before[1]) < 20 {
				return errors.New("they have made too few rounds")
			}
			return nil
		})
	}
	allWork()

	next := write(t, "next", []byte(second+"\n"))
	passwd := exec.Command(harness.Program(t), "user", "passwd", "shop", "--new-password-file", next, "--keep-old", "15s",
		"--connect", f.Connect(), "--user", "admin", "--password-file", file, "--timeout", "1m")
	passwd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+t.TempDir(), "PERDURE_CONTEXT=")
	start(t, passwd).succeeds()
	must(t, os.Rename(next, file))
	must(t, conn.UpdateSecret(second, "rotation"))
	allWork()

	harness.Await(t, patience, "the end of the old password", func(ctx context.Context) error {
		c, err := client.Connect(ctx, f.Connect(), client.WithCredentials(client.Password("shop", first)))
		if err == nil {
			_, err = c.Publisher(ctx, "go")
			_ = c.Close(ctx) // it has published nothing
		}
		if !errors.Is(err, client.ErrUnauthenticated) {
			return fmt.Errorf("a login with it gets %v", err)
		}
		return nil
	})
	harness.Await(t, patience, "a new stream of the service in Go", func(context.Context) error {
		for _, n := range f.Nodes {
			text, _ := os.ReadFile(n.Data + "/audit.log") // a server may have recorded nothing
			if strings.Contains(string(text), `"action":"Join"`) {
				return nil
			}
		}
		return errors.New("no server has ended the stream of its lock")
	})
	allWork()
}

// serveInGo holds a lock, and works in rounds until a call fails.
func serveInGo(ctx context.Context, c *client.Client, round func()) error {
	lock, err := c.Lock(ctx, "go", "only-one")
	if err != nil {
		return err
	}
	work, err := c.Subscribe(ctx, "go", client.Durable("work"))
	if err != nil {
		return err
	}
	seats, err := c.Map(ctx, "go", "seats")
	for n := 0; err == nil; n++ {
		body := []byte(strconv.Itoa(n))
		if _, err := c.Publish(ctx, "go", &message.Message{Body: body}); err != nil {
			return err
		}
		var job client.Delivery
		if job, err = work.Receive(ctx); err != nil || string(job.Body()) != string(body) {
			return fmt.Errorf("job %d is another one, or: %w", n, err)
		}
		_, err = seats.Put(ctx, "last", body)
		err = errors.Join(err, job.AckSync(ctx), lock.Err())
		round()
	}
	return err
}

// serveInAMQP works in rounds until a call fails.
func serveInAMQP(conn *amqp.Connection, round func()) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if _, err = ch.QueueDeclare("work", true, false, false, false, nil); errors.Join(err, ch.Confirm(false)) != nil {
		return fmt.Errorf("no queue: %w", err)
	}
	jobs, err := ch.Consume("work", "", false, false, false, false, nil)
	for n := 0; err == nil; n++ {
		confirmation, failed := ch.PublishWithDeferredConfirm("", "work", false, false, amqp.Publishing{Body: []byte(strconv.Itoa(n))})
		if failed != nil || !confirmation.Wait() {
			return fmt.Errorf("job %d is not confirmed: %w", n, failed)
		}
		job := <-jobs
		if string(job.Body) != strconv.Itoa(n) {
			return fmt.Errorf("got the job %q, want %d", job.Body, n)
		}
		err = job.Ack(false)
		round()
	}
	return err
}
