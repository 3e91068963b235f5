//go:build integration

package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// operator runs the commands for real servers.
type operator struct {
	t       *testing.T
	fleet   *harness.Fleet
	program string
	environ []string
}

// newOperator prepares three servers.
func newOperator(t *testing.T, environ ...string) *operator {
	o := &operator{t: t, fleet: harness.New(t, 3), program: harness.Program(t)}
	o.environ = append(environ, "XDG_CONFIG_HOME="+t.TempDir(), "PERDURE_CONNECT="+o.fleet.Connect(), "PERDURE_TIMEOUT=2m")
	for _, n := range o.fleet.Nodes {
		n.Program = o.program
	}
	return o
}

func (o *operator) try(args ...string) (string, error) {
	cmd := exec.CommandContext(o.t.Context(), o.program, args...)
	cmd.Env = o.environ
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (o *operator) run(args ...string) string {
	o.t.Helper()
	out, err := o.try(args...)
	if err != nil {
		o.t.Fatalf("perdure %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return out
}

// programs run beside an operator. Each records what was confirmed to it, under its name.
type programs struct {
	t       *testing.T
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex
	confirmed map[string][]string
}

func newPrograms(t *testing.T) *programs {
	p := &programs{t: t, confirmed: map[string][]string{}}
	p.ctx, p.stop = context.WithCancel(t.Context())
	t.Cleanup(p.end)
	return p
}

func (p *programs) end() {
	p.stop()
	p.running.Wait()
}

// errAgain is an error after which a usual program continues.
var errAgain = errors.New("try again")

// repeat calls step again and again, each time with a new body. Any error but errAgain fails the test.
func (p *programs) repeat(name string, step func(body string) error) {
	p.record(name)
	p.running.Go(func() {
		for n := 0; p.ctx.Err() == nil; n++ {
			body := fmt.Sprint(name, "-", n)
			err := step(body)
			if err == nil {
				p.record(name, body)
			} else if !errors.Is(err, errAgain) {
				p.endsWith(name, err)
				return
			}
			harness.Pause(10 * time.Millisecond)
		}
	})
}

// endsWith fails the test, unless that has stopped the programs.
func (p *programs) endsWith(name string, err error) {
	if p.ctx.Err() == nil {
		p.t.Errorf("%s ends: %v", name, err)
	}
}

func (p *programs) record(name string, bodies ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.confirmed[name] = append(p.confirmed[name], bodies...)
}

// ledger returns what was confirmed so far.
func (p *programs) ledger() map[string][]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.confirmed)
}

// awaitProgress returns when each program has had three more confirmations.
func (p *programs) awaitProgress() {
	p.t.Helper()
	for name, before := range p.ledger() {
		await(p.t, "the progress of "+name, func() bool { return len(p.ledger()[name]) >= len(before)+3 || p.t.Failed() })
	}
	if p.t.Failed() {
		p.t.FailNow()
	}
}

// inGo publishes with one Publisher. The loss of all disks can leave the outcome of a message unknown.
func (p *programs) inGo(c *client.Client, endpoint string) func(string) error {
	publisher := must(c.Publisher(p.ctx, endpoint))
	return func(body string) error {
		_, err := publisher.Publish(p.ctx, &message.Message{Key: body, Body: []byte(body)})
		if errors.Is(err, client.ErrOutcomeUnknown) {
			return errAgain
		}
		return err
	}
}

// overHTTP publishes as the user shop. It continues after a broken connection, and after a status from 500 on.
func (p *programs) overHTTP(n *harness.Node, endpoint string) func(string) error {
	return func(body string) error {
		text := fmt.Sprintf(`{"messages": [{"body": %q}]}`, body)
		request := must(http.NewRequestWithContext(p.ctx, http.MethodPost, n.URL()+"/v1/endpoints/"+endpoint+"/messages", strings.NewReader(text)))
		request.SetBasicAuth("shop", laterPassword)
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return errAgain
		}
		defer response.Body.Close()
		said, err := io.ReadAll(response.Body)
		switch {
		case err != nil || response.StatusCode >= 500:
			return errAgain
		case response.StatusCode != http.StatusOK:
			return fmt.Errorf("%s: %s", response.Status, said)
		}
		return nil
	}
}

// overAMQP publishes to a queue as the user shop. It continues after any error. It declares the queue once, or after each connect.
func (p *programs) overAMQP(n *harness.Node, queue string, always bool) func(string) error {
	var ch *amqp.Channel
	var end func()
	declares := true
	connect := func() error {
		conn, err := amqp.Dial("amqp://shop:" + strings.ReplaceAll(laterPassword, " ", "%20") + "@" + n.AMQP + "/")
		if err != nil {
			return err
		}
		abort := func() { _ = conn.CloseDeadline(time.Now()) } // the confirmations are known
		stop := context.AfterFunc(p.ctx, abort)
		end = func() {
			stop()
			abort()
		}
		ch, err = conn.Channel()
		if err == nil && declares {
			_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
			declares = always || err != nil
		}
		if err == nil {
			err = ch.Confirm(false)
		}
		return err
	}
	publish := func(body string) bool {
		if end == nil && connect() != nil {
			return false
		}
		confirmation, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)})
		return err == nil && confirmation.Wait()
	}
	return func(body string) error {
		if publish(body) {
			return nil
		}
		if end != nil {
			end()
			end = nil
		}
		return errAgain
	}
}

// bodiesIn returns the bodies that a store has.
func bodiesIn(ctx context.Context, c *client.Client, endpoint string) map[string]bool {
	found := map[string]bool{}
	for m, err := range c.Browse(ctx, endpoint) {
		check(err)
		found[string(m.Body())] = true
	}
	return found
}

// lacking returns the first of the bodies that is not among those found, or "".
func lacking(found map[string]bool, bodies []string) string {
	for _, body := range bodies {
		if !found[body] {
			return body
		}
	}
	return ""
}
