//go:build integration

package client_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testwait"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

const lettersRealm = `realm: test
clusters:
  - name: main
    durability: async
    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]
    stores:
      - name: orders
        durables:
          - {name: billing, type: shared, max_deliveries: 3, dead_letter: failed}
          - {name: shipping, type: shared, max_deliveries: 1, discard_failed: true}
      - name: failed
        message_limit: LIMIT
        durables:
          - {name: alarms, type: standard, matcher: '{"vip":true}'}
endpoints:
  - {name: orders, store: orders, default_durable: billing}
  - {name: failed, store: failed, default_durable: alarms}
`

// letterRig publishes and consumes orders.
type letterRig struct {
	t     *testing.T
	ctx   context.Context
	c     *client.Client
	tries map[string]int
}

func (r *letterRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// until waits for a condition.
func (r *letterRig) until(what string, done func() bool) {
	r.t.Helper()
	testwait.Poll{Limit: 5 * time.Minute, Every: 20 * time.Millisecond}.Until(r.t, what, done)
}

// failed returns how many failed messages billing still has, and why.
func (r *letterRig) failed() (n uint64, why string) {
	r.t.Helper()
	st, err := r.c.Admin().Status(r.ctx)
	r.check(err)
	for _, c := range st.Clusters {
		for _, s := range c.Stores {
			for _, d := range s.Durables {
				if d.Name == "billing" {
					n, why = d.Failed, d.FailedWhy
					if n > 0 && why != "" && !strings.Contains(strings.Join(c.Warnings, "\n"), why) {
						r.t.Errorf("no warning says %q: %q", why, c.Warnings)
					}
				}
			}
		}
	}
	return n, why
}

func (r *letterRig) letters(which client.Letters) (list []client.DeadLetter) {
	r.t.Helper()
	for l, err := range r.c.Admin().DeadLetters(r.ctx, "failed", which) {
		r.check(err)
		list = append(list, l)
	}
	return list
}

// consume acknowledges the good messages until it has all of them, and fails the others.
func (r *letterRig) consume(s *client.Subscription, good int) {
	r.t.Helper()
	for done := map[string]bool{}; len(done) < good || r.tries["poison"] < 3 || r.tries["refused"] < 1; {
		d, err := s.Receive(r.ctx)
		r.check(err)
		body := string(d.Body())
		r.tries[body]++
		switch body {
		case "poison":
			r.check(d.Nack())
		case "refused":
			r.check(d.Reject("no such customer\xff" + strings.Repeat("x", 2000)))
		default:
			r.check(d.AckSync(r.ctx))
			done[body] = true
		}
	}
}

// A poison message and a rejected one go to the dead-letter store, and do not hold up the others.
// While that store is full, they stay, also under the next leader. They can be sent back.
func TestDeadLetters(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDeadLetters)
}

func testDeadLetters(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	full := strings.Replace(lettersRealm, "LIMIT", "1", 1)
	cluster := startServers(t, 3, perduretest.Realm(full))
	r := &letterRig{t: t, ctx: ctx, c: cluster.Connect(t), tries: map[string]int{}}
	p, err := r.c.Publisher(ctx, "orders")
	r.check(err)
	seed, err := r.c.Publisher(ctx, "failed")
	r.check(err)
	_, err = seed.Publish(ctx, &message.Message{Body: []byte("not a letter")})
	r.check(err)
	for i := range 10 {
		m := &message.Message{Body: fmt.Appendf(nil, "good %d", i)}
		switch i {
		case 3:
			m = (&message.Message{Body: []byte("poison")}).SetBool("vip", true).SetHeader("trace", "7")
		case 5:
			m.Body = []byte("refused")
		}
		_, err := p.Publish(ctx, m)
		r.check(err)
	}
	s, err := r.c.Subscribe(ctx, "orders")
	r.check(err)
	r.consume(s, 8)
	r.until("both messages are parked", func() bool { n, why := r.failed(); return n == 2 && strings.Contains(why, "message_limit") })

	cluster.Kill(cluster.Leader())
	r.until("the next leader has the poison message", func() bool { n, _ := r.failed(); return n >= 1 })
	cluster.Apply(strings.Replace(lettersRealm, "LIMIT", "100", 1))
	if r.tries["refused"] == 1 { // the new leader does not know that it was rejected
		r.tries["refused"] = 0
		r.consume(s, 0)
	}
	r.until("all are moved", func() bool { return len(r.letters(client.Letters{})) == 2 })
	if n, why := r.failed(); n != 0 {
		t.Fatalf("%d messages are still parked: %s", n, why)
	}

	list := r.letters(client.Letters{Content: true, Store: "orders", Durable: "billing", Matcher: `{"vip":true}`})
	if len(list) != 1 {
		t.Fatalf("letters: %+v", list)
	}
	l := list[0]
	if l.Reason != message.ReasonDeliveries || l.Deliveries != 3 || l.Store != "orders" || l.Durable != "billing" || l.OriginID != 4 || l.Bytes != 6 || l.OriginTime.After(l.Time) {
		t.Fatalf("poison: %+v", l)
	}
	if trace, _ := l.Message.Header("trace"); trace != "7" || string(l.Message.Body) != "poison" {
		t.Fatalf("poison: %+v", l.Message)
	}
	at := slices.IndexFunc(r.letters(client.Letters{}), func(l client.DeadLetter) bool {
		return strings.HasPrefix(l.Reason, "no such customerxxx") && len(l.Reason) == 1023
	})
	if at < 0 {
		t.Fatalf("no letter has the reason of the subscriber: %+v", r.letters(client.Letters{}))
	}
	alarms, err := r.c.Subscribe(ctx, "failed")
	r.check(err)
	d, err := alarms.Receive(ctx)
	r.check(err)
	m, err := d.Message()
	r.check(err)
	if from, _ := m.Header(message.HeaderDurable); from != "billing" {
		t.Fatalf("a durable of the dead-letter store got %+v", m)
	}
	r.check(d.AckSync(ctx))

	done, err := r.c.Admin().RedriveDeadLetters(ctx, "failed", client.Letters{IDs: []message.ID{l.ID}}, "")
	if err != nil || done.Letters != 1 || len(done.Lost) != 0 {
		t.Fatalf("redriven: %+v, %v", done, err)
	}
	d, err = s.Receive(ctx)
	r.check(err)
	if m, err = d.Message(); err != nil || string(m.Body) != "poison" || len(m.Headers) != 1 || d.DeliveryCount() != 0 {
		t.Fatalf("came back as %+v, delivered %d times, %v", m, d.DeliveryCount(), err)
	}
	r.check(d.AckSync(ctx))
	if n, err := r.c.Admin().PurgeDeadLetters(ctx, "failed", client.Letters{}); err != nil || n != 1 || len(r.letters(client.Letters{})) != 0 {
		t.Fatalf("purged %d, %v", n, err)
	}
	if _, err := r.c.Admin().PurgeDeadLetters(ctx, "orders", client.Letters{}); err == nil || !strings.Contains(err.Error(), "names it as its dead_letter") {
		t.Fatalf("letters of a store that has none: %v", err)
	}
}

// A message without room for the headers of a letter is listed, found and sent back like others.
func TestDeadLetterWithManyFields(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDeadLetterWithManyFields)
}

func testDeadLetterWithManyFields(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cluster := startServers(t, 3, perduretest.Realm(strings.Replace(lettersRealm, "LIMIT", "100", 1)))
	r := &letterRig{t: t, ctx: ctx, c: cluster.Connect(t)}
	p, err := r.c.Publisher(ctx, "orders")
	r.check(err)
	s, err := r.c.Subscribe(ctx, "orders")
	r.check(err)
	for _, fields := range []int{4093, message.MaxNames} {
		m := &message.Message{Key: "k", Body: []byte("wide")}
		for i := range fields {
			m.Fields = append(m.Fields, message.Field{Name: fmt.Sprint("f", i), Value: message.Bool(true)})
		}
		receipt, err := p.Publish(ctx, m)
		r.check(err)
		d, err := s.Receive(ctx)
		r.check(err)
		r.check(d.Reject("too wide"))
		var list []client.DeadLetter
		r.until("the letter is listed", func() bool {
			list = r.letters(client.Letters{Durable: "billing", Matcher: `{"f7":true}`, Content: true})
			return len(list) > 0
		})
		l := list[0]
		if l.Message.DropReserved(); l.Reason != "too wide" || l.OriginID != receipt.ID || l.Bytes != 4 || !l.Message.Equal(m) {
			t.Fatalf("the letter is %+v, with %d fields", l, len(l.Message.Fields))
		}
		_, err = r.c.Admin().RedriveDeadLetters(ctx, "failed", client.Letters{}, "")
		r.check(err)
		d, err = s.Receive(ctx)
		r.check(err)
		got, err := d.Message()
		if r.check(err); !got.Equal(m) {
			t.Fatalf("the message returns with %d fields and the headers %v", len(got.Fields), got.Headers)
		}
		r.check(d.AckSync(ctx))
	}
}

func TestDeadLetterHasTheLastError(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDeadLetterHasTheLastError)
}

func testDeadLetterHasTheLastError(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cluster := startServers(t, 3, perduretest.Realm(strings.Replace(lettersRealm, "LIMIT", "100", 1)))
	r := &letterRig{t: t, ctx: ctx, c: cluster.Connect(t)}
	p, err := r.c.Publisher(ctx, "orders")
	r.check(err)
	_, err = p.Publish(ctx, &message.Message{Body: []byte("poison")})
	r.check(err)
	s, err := r.c.Subscribe(ctx, "orders")
	r.check(err)
	ended := make(chan error, 1)
	go func() {
		ended <- s.Consume(ctx, func(_ context.Context, d client.Delivery) error {
			return fmt.Errorf("attempt %d has no database", d.FailedDeliveries()+1)
		})
	}()
	defer func() { cancel(); <-ended }()
	r.until("the letter is listed", func() bool { return len(r.letters(client.Letters{})) > 0 })
	if l := r.letters(client.Letters{})[0]; l.Reason != message.ReasonDeliveries || l.Error != "attempt 3 has no database" {
		t.Errorf("the letter has the reason %q and the error %q", l.Reason, l.Error)
	}
}
