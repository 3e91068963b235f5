//go:build unix

package virtual

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"google.golang.org/grpc"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/realm"
)

var patience = flag.Duration("patience", time.Minute, "how long to wait for a message")

type server struct {
	fleet  *harness.Fleet
	node   *harness.Node
	client *client.Client
	conn   *grpc.ClientConn
}

// object is a store, or one of its durables.
type object struct{ store, durable string }

// host is a virtual host under test. The queues billing and mail get all messages of a fanout. The dead letters of billing go to parked, which has room for one.
type host struct {
	server
	t                           *testing.T
	ctx                         context.Context
	name, what                  string // what is the object under test
	messages, topology, letters string
	ch                          *amqp.Channel

	ledger          map[string][]string // the confirmed bodies that each queue owes. A waiting letter is the second one of parked
	published       int
	delayed         uint64 // how many messages wait in the exchange later
	billing, buffer string // durables
}

func (h *host) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatalf("ledger, %s: %v", h.what, err)
	}
}

func (s server) open(t *testing.T, name string) *host {
	h := &host{server: s, t: t, ctx: t.Context(), name: name, ledger: map[string][]string{}}
	h.messages, h.topology, h.letters = realm.VirtualHost{Name: name}.Stores()
	var conn *amqp.Connection
	h.await("a connection", func() (err error) {
		conn, err = amqp.Dial(s.node.AMQPURL() + name)
		return err
	})
	t.Cleanup(func() { _ = conn.Close() }) // the server may have closed it
	var err error
	h.ch, err = conn.Channel()
	h.must(err)
	h.must(h.ch.Confirm(false))
	h.declare()
	return h
}

func (h *host) declare() {
	for queue, args := range map[string]amqp.Table{
		"billing": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parked"},
		"mail":    nil,
		"side":    nil,
		"parked":  {"x-max-length": 1, "x-overflow": "reject-publish"},
	} {
		_, err := h.ch.QueueDeclare(queue, true, false, false, false, args)
		h.must(err)
	}
	h.must(h.ch.QueueBind("billing", "", "amq.fanout", false, nil))
	h.must(h.ch.QueueBind("mail", "", "amq.fanout", false, nil))
}

func (h *host) objects() []object {
	return []object{
		{h.messages, ""}, {h.messages, h.billing}, {h.messages, "billing"}, {h.messages, h.buffer},
		{h.topology, ""}, {h.topology, realm.TopologyDurable},
		{h.letters, ""}, {h.letters, realm.LettersDurable},
		{h.messages, deadletter.DelayedName},
	}
}

func (h *host) await(what string, check func() error) {
	h.t.Helper()
	harness.Await(h.t, *patience, "ledger, "+h.what+": "+what, func(context.Context) error { return check() })
}

func (h *host) publish() {
	h.published++
	body := strconv.Itoa(h.published)
	confirmation, err := h.ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, amqp.Publishing{Body: []byte(body)})
	h.must(err)
	ctx, cancel := context.WithTimeout(h.ctx, *patience)
	defer cancel()
	if ok, err := confirmation.WaitContext(ctx); !ok {
		h.t.Fatalf("ledger, %s: message %s is not confirmed: %v", h.what, body, err)
	}
	h.ledger["billing"], h.ledger["mail"] = append(h.ledger["billing"], body), append(h.ledger["mail"], body)
}

// delayOne lets a message wait for longer than the test runs.
func (h *host) delayOne() {
	h.must(h.ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
	h.must(h.ch.Publish("later", "", false, false, amqp.Publishing{Headers: amqp.Table{"x-delay": 86_400_000}}))
	h.delayed++
}

// take returns a message that a queue owes, and strikes it out.
func (h *host) take(queue string) (d amqp.Delivery) {
	h.await("a message of "+queue, func() (err error) {
		var ok bool
		d, ok, err = h.ch.Get(queue, false)
		h.must(err)
		if !ok {
			return fmt.Errorf("it has lost %v", h.ledger[queue])
		}
		return nil
	})
	at := slices.Index(h.ledger[queue], string(d.Body))
	if at < 0 {
		h.t.Fatalf("ledger, %s: %s delivers %q, and owes only %v", h.what, queue, d.Body, h.ledger[queue])
	}
	h.ledger[queue] = slices.Delete(h.ledger[queue], at, at+1)
	return d
}

// fill gives billing one message and mail three. One dead letter has just moved, and one waits.
func (h *host) fill() {
	for range 2 {
		h.publish()
		d := h.take("billing")
		h.must(d.Reject(false))
		h.ledger["parked"] = append(h.ledger["parked"], string(d.Body))
	}
	h.publish()
	want := stock{billing: 1, mail: 3, parked: 1, buffers: 1}
	if *program != "" { // release 0.4.0 has no dead-letter buffers
		want.buffers, want.letters, h.buffer = 0, 1, deadletter.Buffer{ID: "none"}.Name()
	}
	h.awaitStock(want)
}

// stock counts the pending messages of the virtual host.
type stock struct{ billing, mail, parked, buffers, letters, delayed, others uint64 }

// awaitStock also notes the names of the durables.
func (h *host) awaitStock(want stock) {
	want.delayed = h.delayed
	h.await("the pending messages", func() error {
		letters, err := h.client.Admin().Durable(h.ctx, h.letters, realm.LettersDurable)
		h.must(err)
		got := stock{letters: letters.Pending}
		for d, err := range h.client.Admin().Durables(h.ctx, h.messages, "") {
			h.must(err)
			_, isBuffer := deadletter.Parse(d.Name)
			switch queue, _ := queuename.Split(d.Name); {
			case queue == "billing":
				h.billing, got.billing = d.Name, got.billing+d.Pending
			case queue == "mail":
				got.mail += d.Pending
			case queue == "parked":
				got.parked += d.Pending
			case d.Name == deadletter.DelayedName:
				got.delayed = d.Pending
			case isBuffer && d.Pending > 0:
				h.buffer, got.buffers = d.Name, got.buffers+d.Pending
			default:
				got.others += d.Pending
			}
		}
		if got != want {
			return fmt.Errorf("they are %+v, and should be %+v", got, want)
		}
		return nil
	})
}

// forget strikes out the messages of an object.
func (h *host) forget(o object) {
	waitsInLetters := *program != ""
	switch {
	case o.store == h.letters && waitsInLetters, o.durable == h.buffer:
		h.ledger["parked"] = h.ledger["parked"][:1]
	case o.store != h.messages:
	case o.durable == deadletter.DelayedName:
		h.delayed = 0
	case o.durable != "":
		delete(h.ledger, "billing")
	case waitsInLetters:
		h.ledger = map[string][]string{"parked": h.ledger["parked"][1:]}
	default:
		clear(h.ledger)
		h.delayed = 0
	}
}

// audit checks that the bindings and the dead letter exchange still work, and that each queue delivers exactly what it owes.
func (h *host) audit() {
	h.publish()
	letter := h.take("billing")
	for _, queue := range []string{"billing", "mail", "parked"} {
		for len(h.ledger[queue]) > 0 {
			h.must(h.take(queue).Ack(false))
		}
	}
	h.awaitStock(stock{billing: 1})
	h.must(letter.Reject(false))
	h.ledger["parked"] = []string{string(letter.Body)}
	h.must(h.take("parked").Ack(false))
	h.awaitStock(stock{})
}
