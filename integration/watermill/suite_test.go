package watermill_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	wm "github.com/ThreeDotsLabs/watermill"
	wmmessage "github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/tests"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/watermill"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// realmText has a cluster for topics, which the tests create.
const realmText = `realm: test
clusters:
  - name: main
    durability: async
    profile: fast
    services: [{name: main-1, server: s1}]
`

// suite runs Watermill's tests, with a server of their own. cfg may change the configuration.
//
//lint:ignore house Watermill's suite calls t.Run, which a bubble forbids
func suite(t *testing.T, features tests.Features, cfg func(*testing.T, *watermill.Config)) {
	suiteThrough(t, perduretest.Start(t, perduretest.Realm(realmText)), features, cfg, func(p wmmessage.Publisher) wmmessage.Publisher { return p })
}

// suiteThrough lets the tests publish through other publishers.
func suiteThrough(t *testing.T, servers *perduretest.Cluster, features tests.Features, cfg func(*testing.T, *watermill.Config), through func(wmmessage.Publisher) wmmessage.Publisher) {
	if !raceDetector {
		features.RestartServiceCommand = restarter(t, servers)
	}
	in := func(t *testing.T, group string) (wmmessage.Publisher, wmmessage.Subscriber) {
		c := watermill.Config{Addresses: servers.Addresses(), Options: []client.Option{client.WithName(t.Name())}, Cluster: "main", Group: group}
		cfg(t, &c)
		p, err := watermill.NewPublisher(c)
		if err != nil {
			t.Fatal(err)
		}
		s, err := watermill.NewSubscriber(c)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(t.Name(), "/TestReconnect/") {
			return publishFirst(t, through(p), s)
		}
		return through(p), s
	}
	tests.TestPubSub(t, features, func(t *testing.T) (wmmessage.Publisher, wmmessage.Subscriber) { return in(t, "group") }, in)
}

// reconnectMessages is the number of messages that TestReconnect publishes.
const reconnectMessages = 10_000

// counted closes done when TestReconnect has published all of its messages.
type counted struct {
	wmmessage.Publisher
	n    atomic.Int64
	done chan struct{}
}

func (c *counted) Publish(topic string, messages ...*wmmessage.Message) error {
	err := c.Publisher.Publish(topic, messages...)
	if err == nil && c.n.Add(int64(len(messages))) == reconnectMessages {
		close(c.done)
	}
	return err
}

// publishFirst holds back deliveries in the last tenth of TestReconnect until every Publish has
// returned. That test compares its lists when the last message arrives, and does not wait for
// its publishers. A message can arrive before its Publish returns.
func publishFirst(t *testing.T, p wmmessage.Publisher, s wmmessage.Subscriber) (wmmessage.Publisher, wmmessage.Subscriber) {
	c, seen := &counted{Publisher: p, done: make(chan struct{})}, map[string]bool{}
	held, err := wmmessage.MessageTransformSubscriberDecorator(func(m *wmmessage.Message) {
		if seen[m.UUID] = true; len(seen) > reconnectMessages*9/10 {
			select {
			case <-c.done:
			case <-t.Context().Done():
			}
		}
	})(s)
	if err != nil {
		t.Fatal(err)
	}
	return c, held
}

// Groups are shared durables.
func TestDefault(t *testing.T) {
	suite(t, tests.Features{ConsumerGroups: true, Persistent: true}, func(*testing.T, *watermill.Config) {})
}

// Each subscriber is a group of its own, which begins with the earliest message of the log.
func TestLog(t *testing.T) {
	suite(t, tests.Features{ConsumerGroups: true, Persistent: true, GuaranteedOrder: true, NewSubscriberReceivesOldMessages: true}, func(t *testing.T, c *watermill.Config) {
		c.Store, c.Ordered, c.Start = "retention: {time: 1h}", true, client.FromEarliest()
		switch {
		case strings.Contains(t.Name(), "/TestConcurrentSubscribe/"):
			c.Ordered = false // 50 subscribers share 5,000 messages; groups of their own would get 250,000
		case c.Group == "group":
			c.Group = wm.NewUUID()
		}
		// The suite gives back 300 messages, one after the other, and does not settle the last message of
		// subscribers that it closes.
		c.NackDelay, c.CloseTimeout = 10*time.Millisecond, 100*time.Millisecond
	})
}

// Subscribers share a group, and receive the messages of each key in order.
func TestKeyOrdered(t *testing.T) {
	suite(t, tests.Features{ConsumerGroups: true, Persistent: true, GuaranteedOrder: true}, func(_ *testing.T, c *watermill.Config) {
		c.Store, c.Templates = keyOrderedStore, []string{"by key"}
		c.Prepare = func(_ string, from *wmmessage.Message, to *message.Message) { to.Key = orderKey(from) }
	})
}

const keyOrderedStore = "templates: [{name: by key, type: shared, key_order: true}]"

// orderKey returns the key of a message. The suite expects an order among equal payloads, except for "x".
func orderKey(m *wmmessage.Message) string {
	if string(m.Payload) == "x" {
		return m.UUID
	}
	return string(m.Payload)
}
