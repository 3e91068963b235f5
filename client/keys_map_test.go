//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// keysRealm has a store with a map, and one whose messages have the key in a field.
func keysRealm(servers int) string {
	services := make([]string, servers)
	for i := range services {
		services[i] = fmt.Sprintf("{name: m-%d, server: s%d}", i+1, i+1)
	}
	return fmt.Sprintf(`realm: test
clusters:
  - name: main
    durability: async
    services: [%s]
    stores:
      - name: seats
        durables:
          - {name: table, type: map}
      - name: quotes
        durables:
          - {name: latest, type: last-value, key: symbol}
endpoints:
  - {name: seats, store: seats, templates: [ftl.map.template, ftl.lastvalue.template]}
  - {name: quotes, store: quotes, default_durable: latest}
`, strings.Join(services, ", "))
}

func TestMap(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMap)
}

func testMap(t *testing.T) {
	servers := startServers(t, 1, perduretest.Realm(keysRealm(1)))
	c := servers.Connect(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	m, err := c.Map(ctx, "seats", "table")
	if err != nil {
		t.Fatal(err)
	}
	if e, err := m.Get(ctx, "1A"); err != nil || e.Exists() {
		t.Fatalf("%+v, %v", e, err)
	}
	first, err := m.PutIf(ctx, "1A", []byte("Ada"), 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.PutIf(ctx, "1A", []byte("Bob"), 0); !errors.Is(err, client.ErrConflict) {
		t.Fatalf("the seat was given twice: %v", err)
	}
	e, err := m.Get(ctx, "1A")
	if err != nil || string(e.Value) != "Ada" || e.Revision != first || e.Time.IsZero() {
		t.Fatalf("%+v, %v", e, err)
	}
	if _, err := m.PutIf(ctx, "1A", []byte("Bob"), e.Revision); err != nil {
		t.Fatal(err)
	}
	values := map[string][]byte{}
	for i := range 1000 {
		values[fmt.Sprintf("%03dB", i)] = fmt.Append(nil, i)
	}
	if err := m.PutMany(ctx, values); err != nil {
		t.Fatal(err)
	}
	if n, err := m.Len(ctx); err != nil || n != 1001 {
		t.Fatalf("%d keys, %v", n, err)
	}
	if err := m.Delete(ctx, "050B", "none"); err != nil {
		t.Fatal(err)
	}
	if err := m.DeleteIf(ctx, "051B", first); !errors.Is(err, client.ErrConflict) {
		t.Fatal(err)
	}
	var keys []string
	for e, err := range m.Range(ctx, "05") {
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, e.Key)
	}
	if want := []string{"051B", "052B", "053B", "054B", "055B", "056B", "057B", "058B", "059B"}; !slices.Equal(keys, want) {
		t.Fatalf("%v, want %v", keys, want)
	}
	n := 0
	for range m.Range(ctx, "") {
		n++
	}
	if n != 1000 {
		t.Fatalf("%d keys in all", n)
	}
	many, err := m.GetMany(ctx, []string{"003B", "none", "1A"}, client.Stale(time.Minute))
	if err != nil || string(many[0].Value) != "3" || many[1].Exists() || string(many[2].Value) != "Bob" {
		t.Fatalf("%+v, %v", many, err)
	}
	var all sync.WaitGroup
	for i := range 64 {
		all.Go(func() {
			key := fmt.Sprintf("%03dB", 100+i)
			if e, err := m.Get(ctx, key); err != nil || string(e.Value) != fmt.Sprint(100+i) || e.Key != key {
				t.Errorf("%s: %+v, %v", key, e, err)
			}
		})
	}
	all.Wait()
	// Values that are too large for one answer come in several.
	large := make([]byte, 1_000_000)
	for i := range 28 {
		if _, err := m.Put(ctx, fmt.Sprint("large", i), large); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 28 {
		all.Go(func() {
			if e, err := m.Get(ctx, fmt.Sprint("large", i)); err != nil || len(e.Value) != len(large) {
				t.Errorf("%d bytes, %v", len(e.Value), err)
			}
		})
	}
	all.Wait()
	if _, err := m.Get(ctx, "\xff"); !errors.Is(err, client.ErrInvalidArgument) {
		t.Errorf("a key that is not UTF-8: %v", err)
	}
	// Values may be whole messages.
	if err := m.PutMessages(ctx, (&message.Message{Key: "2C", Body: []byte("x")}).SetInt("age", 41)); err != nil {
		t.Fatal(err)
	}
	e, err = m.Get(ctx, "2C")
	if err != nil {
		t.Fatal(err)
	}
	whole, err := e.Message()
	if age, _ := whole.Get("age"); err != nil || whole.Key != "2C" || !age.Equal(message.Int(41)) || string(e.Value) != "x" {
		t.Fatalf("%+v, %v", whole, err)
	}
	if err := m.PutMessages(ctx, &message.Message{Body: []byte("x")}); !errors.Is(err, client.ErrInvalidArgument) {
		t.Fatalf("a message without a key: %v", err)
	}
	if _, err := c.Subscribe(ctx, "seats", client.Durable("table"), client.Shared()); !errors.Is(err, client.ErrKindMismatch) {
		t.Fatalf("a map is shared: %v", err)
	}
	// An entry with a time to live is deleted, and watchers learn of it.
	last, err := m.Put(ctx, "3D", []byte("x"), client.WithTTL(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	for d, err := range m.Watch(ctx, client.AfterRevision(last), client.WithPrefix("3")) {
		if err != nil {
			t.Fatal(err)
		}
		if words(d) != "-3D" {
			t.Fatalf("after revision %v: %s", last, words(d))
		}
		break
	}
	// A map that does not exist is created, and gets what is published from then on.
	other, err := c.Map(ctx, "seats", "another")
	if err != nil {
		t.Fatal(err)
	}
	if n, err := other.Len(ctx); err != nil || n != 0 {
		t.Fatalf("%d keys, %v", n, err)
	}
}

// next returns the next delivery in words.
func next(t *testing.T, s *client.Subscription) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	d, err := s.Receive(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return words(d)
}

func words(d client.Delivery) string {
	switch {
	case d.EndOfSnapshot():
		return "all"
	case d.Deleted():
		return "-" + d.Key()
	case d.Missed() > 0:
		return fmt.Sprintf("%s=%s after %d", d.Key(), d.Body(), d.Missed())
	}
	return fmt.Sprintf("%s=%s", d.Key(), d.Body())
}

func TestLastValue(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLastValue)
}

func testLastValue(t *testing.T) {
	servers := startServers(t, 3, perduretest.Realm(keysRealm(3)))
	c := servers.Connect(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p, err := c.Publisher(ctx, "quotes")
	if err != nil {
		t.Fatal(err)
	}
	quote := func(symbol, price string) {
		t.Helper()
		if _, err := p.Publish(ctx, (&message.Message{Body: []byte(price)}).SetString("symbol", symbol)); err != nil {
			t.Fatal(err)
		}
	}
	quote("a", "1")
	quote("b", "1")
	quote("a", "2")
	s, err := c.Subscribe(ctx, "quotes") // the default durable, of any kind
	if err != nil {
		t.Fatal(err)
	}
	if s.Kind() != client.KindLastValue || s.Durable() != "latest" {
		t.Fatalf("%v %s", s.Kind(), s.Durable())
	}
	want := func(list ...string) {
		t.Helper()
		for _, w := range list {
			if got := next(t, s); got != w {
				t.Fatalf("got %s, want %s", got, w)
			}
		}
	}
	want("b=1", "a=2", "all")
	quote("b", "2")
	want("b=2")
	only, err := c.Subscribe(ctx, "quotes", client.LastValue(), client.Match(`{"symbol":"b"}`))
	if err != nil {
		t.Fatal(err)
	}
	if got := next(t, only) + " " + next(t, only); got != "b=2 all" {
		t.Fatalf("matching: %s", got)
	}
	// No subscriber is fast enough for the values within one batch.
	var burst []*message.Message
	for _, price := range []string{"3", "4", "5"} {
		burst = append(burst, (&message.Message{Body: []byte(price)}).SetString("symbol", "b"))
	}
	if _, err := p.PublishBatch(ctx, burst); err != nil {
		t.Fatal(err)
	}
	want("b=5 after 2")
	// A change of leader causes no gap and no repetition.
	m, err := c.Map(ctx, "quotes", "latest")
	if err != nil {
		t.Fatal(err)
	}
	servers.Kill(servers.Leader())
	quote("c", "1")
	if err := m.Delete(ctx, "a"); err != nil {
		t.Fatal(err)
	}
	want("c=1", "-a")
}
