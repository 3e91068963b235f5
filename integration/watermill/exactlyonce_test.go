package watermill_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	wm "github.com/ThreeDotsLabs/watermill"
	wmmessage "github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/tests"

	"github.com/perdure/perdure/integration/watermill"
	"github.com/perdure/perdure/perduretest"
)

// Every message passes a router, which receives, publishes and acknowledges in one transaction. The suite
// then accepts no message twice.
//
//lint:ignore house Watermill's suite calls t.Run, which a bubble forbids
func TestExactlyOnce(t *testing.T) {
	servers := perduretest.Start(t, perduretest.Realm(realmText))
	r := newRelay(t, servers)
	suiteThrough(t, servers, tests.Features{ConsumerGroups: true, Persistent: true, ExactlyOnceDelivery: true}, func(*testing.T, *watermill.Config) {},
		func(p wmmessage.Publisher) wmmessage.Publisher { return relayed{p, r} })
}

// forgetful is a publisher that reports every third success as a failure. Routers then give the received
// message back, although the produced ones are stored.
type forgetful struct {
	wmmessage.Publisher
	calls *atomic.Int64
}

func (p forgetful) Publish(topic string, messages ...*wmmessage.Message) error {
	err := p.Publisher.Publish(topic, messages...)
	if err == nil && p.calls.Add(1)%3 == 0 {
		return errors.New("the confirmation is lost")
	}
	return err
}

// Produced messages are stored once, while servers fail and routers lose confirmations.
//
//lint:ignore house integration tests keep real sockets and real stalls
func TestRestart(t *testing.T) {
	servers := perduretest.Start(t, perduretest.Realm(realmText))
	r := newRelay(t, servers)
	r.out = forgetful{r.out, new(atomic.Int64)}
	cfg := watermill.Config{Addresses: servers.Addresses(), Cluster: "main", Group: "reader", Ordered: true}
	direct, err := watermill.NewPublisher(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer direct.Close()
	s, err := watermill.NewSubscriber(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.SubscribeInitialize("orders"); err != nil {
		t.Fatal(err)
	}

	const publishers, each = 10, 200
	var wait sync.WaitGroup
	for range publishers {
		wait.Go(func() {
			for range each {
				if err := (relayed{direct, r}).Publish("orders", wmmessage.NewMessage(wm.NewUUID(), nil)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 2 {
		servers.Kill("s1")
		servers.Restart("s1")
	}
	wait.Wait()
	servers.Kill("s1")
	servers.Restart("s1")

	messages, err := s.Subscribe(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	counts := make(map[string]int)
	for m := range messages {
		m.Ack()
		if m.UUID == "last" {
			break
		}
		if counts[m.UUID]++; counts[m.UUID] > 1 {
			t.Errorf("message %s was produced again", m.UUID)
		}
		if len(counts) == publishers*each && counts[m.UUID] == 1 {
			r.end() // whatever it does again comes before the last message
			if err := direct.Publish("orders", wmmessage.NewMessage("last", nil)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if len(counts) != publishers*each {
		t.Errorf("%d of %d messages arrived", len(counts), publishers*each)
	}
}

// relay moves messages from the topic "in T" to the topic T.
type relay struct {
	router *wmmessage.Router
	in     *watermill.Subscriber
	out    wmmessage.Publisher
	end    func() // may be called again

	mu     sync.Mutex
	topics map[string]bool
}

// relayWorkers is how many messages of a topic are on their way at once.
const relayWorkers = 4

func newRelay(t *testing.T, servers *perduretest.Cluster) *relay {
	cfg := watermill.Config{Addresses: servers.Addresses(), Cluster: "main", Group: "relay"}
	r := &relay{topics: make(map[string]bool)}
	var err error
	if r.in, err = watermill.NewSubscriber(cfg); err != nil {
		t.Fatal(err)
	}
	if r.out, err = watermill.NewPublisher(cfg); err != nil {
		t.Fatal(err)
	}
	if r.router, err = wmmessage.NewRouter(wmmessage.RouterConfig{}, wm.NopLogger{}); err != nil {
		t.Fatal(err)
	}
	r.router.AddMiddleware(watermill.ExactlyOnce)
	ended := make(chan error, 1)
	go func() { ended <- r.router.Run(context.Background()) }()
	<-r.router.Running()
	r.end = sync.OnceFunc(func() {
		for _, end := range []func() error{r.router.Close, func() error { return <-ended }, r.in.Close, r.out.Close} {
			if err := end(); err != nil {
				t.Error(err)
			}
		}
	})
	t.Cleanup(r.end)
	return r
}

func (r *relay) begin(topic string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.topics[topic] {
		return nil
	}
	if err := r.in.SubscribeInitialize("in " + topic); err != nil {
		return err
	}
	for i := range relayWorkers {
		r.router.AddHandler(fmt.Sprintf("%s worker %d", topic, i), "in "+topic, r.in, topic, r.out, func(m *wmmessage.Message) ([]*wmmessage.Message, error) {
			return []*wmmessage.Message{m}, nil
		})
	}
	r.topics[topic] = true
	return r.router.RunHandlers(context.Background())
}

type relayed struct {
	wmmessage.Publisher
	relay *relay
}

func (p relayed) Publish(topic string, messages ...*wmmessage.Message) error {
	if err := p.relay.begin(topic); err != nil {
		return err
	}
	return p.Publisher.Publish("in "+topic, messages...)
}
