//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// takeInOrder acknowledges the messages of numbered(n), and pauses after each.
func takeInOrder(t *testing.T, s *client.Subscription, n int, pause time.Duration) {
	t.Helper()
	for _, want := range numbered(n) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		d, err := s.Receive(ctx)
		cancel()
		check(t, "receive "+want, err, nil)
		if got := string(d.Body()); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
		check(t, "ack", d.Ack(), nil)
		time.Sleep(pause)
	}
}

// The subscriber needs much longer than the retry duration, and than the deadline of each wait.
func TestBatchesPassASmallDurable(t *testing.T) {
	for _, limit := range []string{"message_limit: 1", "message_limit: 10", "byte_limit: 1KiB"} {
		t.Run(limit, func(t *testing.T) {
			inBubble(t, 1, workStore("type: standard, discard: refuse, "+limit), func(t *testing.T, servers *perduretest.Cluster) {
				const count, patience = 500, 3 * time.Second
				c := servers.Connect(t)
				p, done := publisher(t, c, client.WithRetry(patience)), make(chan error, 1)
				var futures []client.Future
				for _, body := range numbered(count) {
					futures = append(futures, p.PublishAsync(t.Context(), text(body)))
				}
				go func() {
					for i, f := range futures {
						ctx, cancel := context.WithTimeout(t.Context(), patience)
						r, err := f.Wait(ctx)
						cancel()
						if err != nil || r.ID != message.ID(i+1) {
							done <- fmt.Errorf("message %d has the id %v: %w", i+1, r.ID, err)
							return
						}
					}
					done <- nil
				}()
				takeInOrder(t, subscribe(t, c), count, 20*time.Millisecond)
				check(t, "publish", <-done, nil)
			})
		})
	}
}

func TestLinkPassesASmallDurable(t *testing.T) {
	const document = `realm: test
clusters: [{name: main, durability: async, stores: [{name: source, endpoint: {}}, %s]}]
links: [{name: up, from: source, to: flights}]`
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		c := startServers(t, 1, perduretest.Realm(fmt.Sprintf(document, workStore("type: standard, discard: refuse, message_limit: 3")))).Connect(t)
		tx := c.Tx()
		for _, body := range numbered(100) {
			tx.Publish("source", text(body))
		}
		_, err := tx.Commit(t.Context())
		check(t, "publish", err, nil)
		takeInOrder(t, subscribe(t, c), 100, 0)
	})
}

// The test changes the default logger of the process, so it is not parallel.
func TestClientLogsTroubleByDefault(t *testing.T) {
	var logged warningLog
	//lint:ignore house the test is about the default logger
	before, output, flags := slog.Default(), log.Writer(), log.Flags()
	//lint:ignore house the test is about the default logger
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
	defer func() {
		//lint:ignore house the test is about the default logger
		slog.SetDefault(before)
		log.SetOutput(output)
		log.SetFlags(flags)
	}()
	testnet.Bubble(t, func(t *testing.T) {
		document := "realm: test\nclusters: [{name: main, stores: [" + workStore("type: shared, discard: refuse, message_limit: 1") + "]}]\n"
		servers := startServers(t, 1, perduretest.Realm(document))
		c := must[*client.Client](t)(client.Connect(t.Context(), servers.Addresses(), client.WithDialer(servers.Dial)))
		defer c.Close(t.Context())
		publishJobs(t, c, 1)
		waiting := publisher(t, c).PublishAsync(t.Context(), text("waits"))
		lines := func(after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			if logged.count("a publish waits") != want || logged.count(`durable \"work\"`) != want {
				t.Fatalf("want %d lines that name the durable:\n%s", want, &logged.text)
			}
		}
		lines(time.Second, 1)
		lines(90*time.Second, 2)

		time.Sleep(time.Minute)
		consumeInBackground(t, subscribe(t, c), func(_ context.Context, d client.Delivery) error {
			if d.DeliveryCount() == 0 {
				panic("burnt")
			}
			return nil
		})
		_, err := waiting.Wait(t.Context())
		check(t, "publish", err, nil)
		if logged.count("panicked: burnt") == 0 || logged.count("publish_room_test.go") == 0 || logged.count("level=INFO") > 0 {
			t.Errorf("want the panic with its stack, and only warnings:\n%s", &logged.text)
		}
	})
}

func TestWaitingTransactionIsLogged(t *testing.T) {
	inBubble(t, 1, workStore("type: shared, discard: refuse, message_limit: 1"), func(t *testing.T, servers *perduretest.Cluster) {
		var logged warningLog
		c := servers.Connect(t, logged.option(), client.WithRetry(10*time.Second))
		publishJobs(t, c, 1)
		_, err := c.Publish(t.Context(), "flights", text("waits"))
		check(t, "publish", err, client.ErrStoreFull)
		if logged.count("a publish waits") != 1 {
			t.Errorf("want one line:\n%s", &logged.text)
		}
	})
}

func TestOutageOfAPublisherIsLogged(t *testing.T) {
	inBubble(t, 1, workStore("type: shared"), func(t *testing.T, servers *perduretest.Cluster) {
		var logged warningLog
		p := publisher(t, servers.Connect(t, logged.option(), client.WithRetry(30*time.Second)))
		servers.Kill("s1")
		if _, err := p.Publish(t.Context(), text("waits")); err == nil || logged.count("a publish waits") != 1 {
			t.Errorf("want an error and one line: %v\n%s", err, &logged.text)
		}
	})
}

// wantAttention checks the only problem of the realm, or that it has none.
func wantAttention(t *testing.T, c *client.Client, prefix string) {
	t.Helper()
	e := must[*health.Examination](t)(health.Examine(t.Context(), c))
	got := strings.Join(e.Attention, "\n")
	if !strings.HasPrefix(got, prefix) || e.Healthy != (prefix == "") || !e.Clusters[0].Healthy {
		t.Fatalf("want the problem %q in a healthy cluster: %+v", prefix, e)
	}
}

func TestHealthNamesWhatRefuses(t *testing.T) {
	const work = "endpoint: {default_durable: work}, durables: [{name: work, type: standard}]"
	for _, c := range []struct{ name, store, want string }{
		{"messages", workStore("type: standard, discard: refuse, message_limit: 4"), "durable work of store flights: it refuses publishers at its message_limit 4"},
		{"bytes", workStore("type: standard, discard: refuse, byte_limit: 1KiB"), "durable work of store flights: it refuses publishers at its byte_limit"},
		{"store", "{name: flights, message_limit: 4, " + work + "}", "store flights: it refuses publishers"},
		{"store with retention", "{name: flights, message_limit: 4, retention: {messages: 100}, " + work + "}", "store flights: it refuses publishers"},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, 1, c.store, func(t *testing.T, servers *perduretest.Cluster) {
				cl := servers.Connect(t, client.WithRetry(time.Second))
				var err error
				for err == nil {
					wantAttention(t, cl, "")
					_, err = cl.Tx().Publish("flights", text(strings.Repeat("x", 200))).Commit(t.Context())
				}
				if !errors.Is(err, client.ErrStoreFull) {
					t.Fatal(err)
				}
				time.Sleep(time.Minute)
				wantAttention(t, cl, c.want)
				check(t, "ack", receive(t, subscribe(t, cl)).AckSync(t.Context()), nil)
				wantAttention(t, cl, "")
			})
		})
	}
}

func TestRetentionThatGivesWayIsCountedAndHealthy(t *testing.T) {
	const store = "{name: flights, message_limit: 10, retention: {messages: 100}, endpoint: {default_durable: work}, " +
		"durables: [{name: work, type: standard}, {name: a, type: standard, matcher: {kept: 1}}, {name: b, type: standard, matcher: {kept: 1}}]}"
	inBubble(t, 1, store, func(t *testing.T, servers *perduretest.Cluster) {
		c := servers.Connect(t)
		s := subscribe(t, c)
		for i := range 30 {
			m := text("job")
			if i >= 27 {
				m.Fields = []message.Field{{Name: "kept", Value: message.Int(1)}}
			}
			_, err := c.Publish(t.Context(), "flights", m)
			check(t, "publish", err, nil)
			check(t, "ack", receive(t, s).AckSync(t.Context()), nil)
		}
		got := must[*client.StoreInfo](t)(c.Admin().Store(t.Context(), "flights"))
		if got.Messages != 10 || got.Evicted != 20 || got.SpareMessages != 7 || got.SpareBytes == 0 || got.SpareBytes >= got.Bytes {
			t.Errorf("%+v", got)
		}
		wantAttention(t, c, "")
	})
}
