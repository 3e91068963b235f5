//go:build integration

package client_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

const requestRealm = `
realm: shop
clusters:
  - name: main
    durability: async
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - {name: prices, max_message_size: 2MiB, durables: [{name: work, type: shared}]}
      - {name: pizzas, publisher_mode: noconfirm, durables: [{name: work, type: shared, matcher: '{"item":"pizza"}'}]}
endpoints:
  - {name: prices, store: prices, default_durable: work}
  - {name: kitchen, store: prices, default_durable: work}
  - {name: pizzas, store: pizzas, default_durable: work}
`

// requestRig is a cluster with a requester, and a subscription to another endpoint of the store prices.
type requestRig struct {
	*perduretest.Cluster
	t   *testing.T
	ctx context.Context
	c   *client.Client
	s   *client.Subscription
}

func newRequestRig(t *testing.T) *requestRig {
	t.Helper()
	r := &requestRig{Cluster: startServers(t, 3, perduretest.Realm(requestRealm)), t: t, ctx: txContext(t)}
	r.c = r.Connect(t)
	r.s = must[*client.Subscription](t)(r.Connect(t).Subscribe(r.ctx, "kitchen"))
	return r
}

// begin sends a request, and returns its delivery and a function that waits for the reply.
func (r *requestRig) begin(ctx context.Context, c *client.Client) (client.Delivery, func() (string, error)) {
	r.t.Helper()
	var reply message.Message
	done := make(chan error, 1)
	go func() {
		var err error
		reply, err = c.Request(ctx, "prices", body("how much?"))
		done <- err
	}()
	return must[client.Delivery](r.t)(r.s.Receive(r.ctx)), func() (string, error) {
		err := <-done
		return string(reply.Body), err
	}
}

// finish replies, and checks that the requester gets the reply.
func (r *requestRig) finish(d client.Delivery, wait func() (string, error)) {
	r.t.Helper()
	if confirmed, err := d.Reply(r.ctx, body("9 EUR")); !confirmed || err != nil {
		r.t.Fatalf("Reply: %v, %v", confirmed, err)
	}
	if got, err := wait(); got != "9 EUR" || err != nil {
		r.t.Fatalf("Request: %q, %v", got, err)
	}
}

// mirror replies to each request with the request itself, until the test ends.
func (r *requestRig) mirror(s *client.Subscription) {
	var running sync.WaitGroup
	r.t.Cleanup(running.Wait)
	running.Go(func() {
		_ = s.Consume(r.ctx, func(ctx context.Context, d client.Delivery) error { // it ends with the test
			m, err := d.Message()
			if err == nil {
				_, err = d.Reply(ctx, &m)
			}
			return err
		}, client.Workers(16))
	})
}

// mirrored checks that a request gets its own reply.
func (r *requestRig) mirrored(c *client.Client, endpoint string, m *message.Message) {
	r.t.Helper()
	if got, err := c.Request(r.ctx, endpoint, m); err != nil || string(got.Body) != string(m.Body) {
		r.t.Errorf("request %.20q: %.20q, %v", m.Body, got.Body, err)
	}
}

// Every caller gets its own reply, while the leader is killed.
func TestRequestsUnderLoad(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRequestsUnderLoad)
}

func testRequestsUnderLoad(t *testing.T) {
	r := newRequestRig(t)
	r.mirror(r.s)
	clients := []*client.Client{r.c, r.Connect(t)}
	var callers, begun sync.WaitGroup
	killed := make(chan struct{})
	for i := range 16 {
		begun.Add(1)
		callers.Go(func() {
			r.mirrored(clients[i%2], "prices", body("%d %s", i, strings.Repeat("x", 32<<i)))
			begun.Done()
			for j, after := 0, 0; after < 10 && !t.Failed(); j++ {
				r.mirrored(clients[i%2], "prices", body("%d %d", i, j))
				select {
				case <-killed:
					after++
				default:
				}
			}
		})
	}
	begun.Wait()
	r.Kill(r.Leader())
	close(killed)
	callers.Wait()
}

// The request is acknowledged before the fault, so a redelivery cannot help.
func TestReplySurvivesLeader(t *testing.T) {
	for name, fault := range map[string]func(*requestRig){
		"killed":   func(r *requestRig) { r.Kill(r.Leader()) },
		"isolated": func(r *requestRig) { r.Partition(r.Leader()); r.Leader() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				r := newRequestRig(t)
				d, wait := r.begin(r.ctx, r.c)
				if err := d.AckSync(r.ctx); err != nil {
					t.Fatal(err)
				}
				fault(r)
				r.finish(d, wait)
				r.mirror(r.s)
				r.mirrored(r.c, "prices", body("next"))
			})
		})
	}
}

func TestRequestSurvivesReplier(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRequestSurvivesReplier)
}

func testRequestSurvivesReplier(t *testing.T) {
	r := newRequestRig(t)
	_, wait := r.begin(r.ctx, r.c)
	if err := r.s.Close(r.ctx); err != nil {
		t.Fatal(err)
	}
	s := must[*client.Subscription](t)(r.c.Subscribe(r.ctx, "prices"))
	r.finish(must[client.Delivery](t)(s.Receive(r.ctx)), wait)
}

func TestRequestRelayed(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRequestRelayed)
}

func testRequestRelayed(t *testing.T) {
	r := newRequestRig(t)
	for address := range strings.SplitSeq(r.Addresses(), ",") { // two of them are followers
		c := must[*client.Client](t)(client.Connect(r.ctx, address, client.WithProxy(client.ProxyAlways), client.WithDialer(r.Dial)))
		r.mirror(must[*client.Subscription](t)(c.Subscribe(r.ctx, "pizzas")))
		r.mirrored(c, "pizzas", body("%s", address).SetString("item", "pizza"))
		if err := c.Close(r.ctx); err != nil {
			t.Error(err)
		}
	}
}

func TestRequestRefused(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRequestRefused)
}

func testRequestRefused(t *testing.T) {
	r := newRequestRig(t)
	r.mirror(must[*client.Subscription](t)(r.c.Subscribe(r.ctx, "pizzas")))
	var callers sync.WaitGroup
	for _, tt := range []struct {
		endpoint string
		m        *message.Message
		want     error
	}{
		{"pizzas", body("soup"), client.ErrNoReplier},
		{"pizzas", nil, client.ErrInvalidArgument},
		{"pizzas", &message.Message{TTL: -1}, client.ErrInvalidArgument},
		{"prices", &message.Message{Body: make([]byte, 3<<20)}, client.ErrMessageTooLarge},
		{"nowhere", body("x"), client.ErrNoSuchEndpoint},
		{"", body("x"), client.ErrInvalidName},
	} {
		for range 4 {
			callers.Go(func() { r.mirrored(r.c, "pizzas", body("beside").SetString("item", "pizza")) })
			callers.Go(func() {
				if _, err := r.c.Request(r.ctx, tt.endpoint, tt.m); !errors.Is(err, tt.want) || errors.Is(err, client.ErrOutcomeUnknown) {
					t.Errorf("%v, want %v", err, tt.want)
				}
			})
		}
	}
	callers.Wait()
}

func TestReplyRefused(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReplyRefused)
}

func testReplyRefused(t *testing.T) {
	r := newRequestRig(t)
	p := must[*client.Publisher](t)(r.c.Publisher(r.ctx, "prices"))
	others := []client.Delivery{{}}
	for _, m := range []*message.Message{body("plain"), body("short").SetHeader("perdure-reply-to", "00ff")} {
		must[client.Receipt](t)(p.Publish(r.ctx, m))
		others = append(others, must[client.Delivery](t)(r.s.Receive(r.ctx)))
	}
	for _, d := range others {
		if _, err := d.Reply(r.ctx, body("x")); d.IsRequest() || !errors.Is(err, client.ErrInvalidArgument) {
			t.Errorf("%q: IsRequest %v, Reply %v", d.Body(), d.IsRequest(), err)
		}
	}
	d, wait := r.begin(r.ctx, r.c)
	for want, m := range map[error]*message.Message{client.ErrInvalidArgument: nil, client.ErrMessageTooLarge: {Body: make([]byte, 3<<20)}} {
		if _, err := d.Reply(r.ctx, m); !d.IsRequest() || !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	r.finish(d, wait)
}

func TestRequestTimeToLive(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRequestTimeToLive)
}

func testRequestTimeToLive(t *testing.T) {
	r := newRequestRig(t)
	r.mirror(r.s)
	for given, most := range map[time.Duration]time.Duration{0: client.DefaultRequestTimeout, time.Hour: client.DefaultRequestTimeout, 20 * time.Second: 20 * time.Second} {
		m := (&message.Message{TTL: given}).SetHeader("perdure-reply-to", "of an earlier request")
		before := m.Clone()
		if got, err := r.c.Request(t.Context(), "prices", m); err != nil || got.TTL <= 0 || got.TTL > most || !m.Equal(before) {
			t.Errorf("with %v: time to live %v, %v; the message is now %v", given, got.TTL, err, m)
		}
	}
}

// A late reply does not answer the next request.
func TestRequestGivenUp(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRequestGivenUp)
}

func testRequestGivenUp(t *testing.T) {
	r := newRequestRig(t)
	ctx, cancel := context.WithCancel(r.ctx)
	late, wait := r.begin(ctx, r.c)
	cancel()
	if _, err := wait(); !errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
	d, wait := r.begin(r.ctx, r.c)
	must[bool](t)(late.Reply(r.ctx, body("late")))
	r.finish(d, wait)

	d, wait = r.begin(r.ctx, r.c)
	if err := r.c.Close(r.ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := wait(); !errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, client.ErrClosed) {
		t.Errorf("closed meanwhile: %v", err)
	}
	if confirmed, err := d.Reply(r.ctx, body("x")); confirmed || err != nil {
		t.Errorf("reply to a closed client: %v, %v", confirmed, err)
	}
	if _, err := r.c.Request(r.ctx, "prices", body("x")); !errors.Is(err, client.ErrClosed) {
		t.Errorf("closed before: %v", err)
	}
}

func TestReplyToDeadRequester(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReplyToDeadRequester)
}

func testReplyToDeadRequester(t *testing.T) {
	r := newRequestRig(t)
	alive, kill := context.WithCancel(r.ctx)
	c := r.Connect(t, client.WithRetry(time.Second), client.WithDialer(func(_ context.Context, address string) (net.Conn, error) {
		conn, err := r.Dial(alive, address)
		if err == nil {
			context.AfterFunc(alive, func() { _ = conn.Close() }) // it may be closed already
		}
		return conn, err
	}))
	d, wait := r.begin(r.ctx, c)
	kill()
	if _, err := wait(); !errors.Is(err, client.ErrOutcomeUnknown) {
		t.Errorf("without connections: %v", err)
	}
	if confirmed, err := d.Reply(r.ctx, body("x")); confirmed || err != nil {
		t.Errorf("Reply: %v, %v", confirmed, err)
	}
	r.finish(r.begin(r.ctx, r.c))
}

func TestRequestPermissions(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRequestPermissions)
}

func testRequestPermissions(t *testing.T) {
	const password = "correct horse battery"
	definition := strings.Replace(requestRealm, ", {name: main-2, server: s2}, {name: main-3, server: s3}", "", 1)
	r := &requestRig{Cluster: startServers(t, 1, perduretest.Realm(definition)), t: t, ctx: txContext(t)}
	users := map[string]*client.Client{}
	for _, name := range []string{"guest", "cook"} {
		must[bool](t)(admin.New(r.Connect(t)).AddUser(r.ctx, name, password))
		users[name] = r.Connect(t, client.WithCredentials(client.Password(name, password)))
	}
	apply := func(cook string) {
		t.Helper()
		_, err := users["guest"].Admin().ApplyRealm(r.ctx, []byte(definition+`security:
  users:
    - {name: guest, allow: [{may: [publish], endpoints: [prices]}, {may: [write-realm]}]}
    - {name: cook, allow: [{may: [`+cook+`], endpoints: [kitchen]}]}
`), "realm")
		if err != nil {
			t.Fatal(err)
		}
	}
	apply("subscribe")
	r.s = must[*client.Subscription](t)(users["cook"].Subscribe(r.ctx, "kitchen"))
	if _, err := users["cook"].Request(r.ctx, "kitchen", body("x")); !errors.Is(err, client.ErrPermissionDenied) {
		t.Errorf("Request without publish: %v", err)
	}
	d, wait := r.begin(r.ctx, users["guest"])
	apply("publish")
	if _, err := d.Reply(r.ctx, body("x")); !errors.Is(err, client.ErrPermissionDenied) {
		t.Errorf("Reply without subscribe: %v", err)
	}
	apply("subscribe")
	r.finish(d, wait)
}

func TestRejectedRequestAnswersItsCaller(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRejectedRequestAnswersItsCaller)
}

func testRejectedRequestAnswersItsCaller(t *testing.T) {
	r := newRequestRig(t)
	reject := func(d client.Delivery, reason string) {
		t.Helper()
		if err := d.Reject(reason); err != nil {
			t.Fatal(err)
		}
	}
	refused := func(wait func() (string, error), says string) {
		t.Helper()
		_, err := wait()
		if !errors.Is(err, client.ErrRejected) || errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatalf("Request: %v; want ErrRejected", err)
		}
		if !strings.Contains(err.Error(), says) {
			t.Errorf("Request: %v; want %q", err, says)
		}
	}
	d, wait := r.begin(r.ctx, r.c)
	reject(d, "we have no soup")
	refused(wait, `"we have no soup"`)

	// Only the first settlement counts.
	d, wait = r.begin(r.ctx, r.c)
	if err := d.AckSync(r.ctx); err != nil {
		t.Fatal(err)
	}
	reject(d, "too late")
	time.Sleep(time.Second)
	r.finish(d, wait)

	// The replier ends at once.
	if err := r.s.Close(r.ctx); err != nil {
		t.Fatal(err)
	}
	replier := r.Connect(t)
	r.s = must[*client.Subscription](t)(replier.Subscribe(r.ctx, "kitchen"))
	d, wait = r.begin(r.ctx, r.c)
	reject(d, "")
	if err := replier.Close(r.ctx); err != nil {
		t.Fatal(err)
	}
	refused(wait, "without a reason")
}
