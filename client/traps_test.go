//go:build integration

package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// inBubble runs a test in virtual time, with servers that have these stores.
func inBubble(t *testing.T, servers int, stores string, test func(*testing.T, *perduretest.Cluster)) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		test(t, startServers(t, servers, perduretest.Realm("realm: test\nclusters: [{name: main, durability: async, stores: ["+stores+"]}]\n")))
	})
}

func workStore(keys string) string {
	return "{name: flights, endpoint: {default_durable: work}, durables: [{name: work, " + keys + "}]}"
}

func publishJobs(t *testing.T, c *client.Client, n int) {
	t.Helper()
	tx := c.Tx()
	for _, body := range numbered(n) {
		tx.Publish("flights", text(body))
	}
	_, err := tx.Commit(t.Context())
	check(t, "publish", err, nil)
}

// warningLog collects what a client logs as warnings.
type warningLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (w *warningLog) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(p)
}

func (w *warningLog) count(phrase string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Count(w.text.String(), phrase)
}

func (w *warningLog) option() client.Option {
	return client.WithLogger(slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn})))
}

// consumeInBackground runs Consume until the test ends.
func consumeInBackground(t *testing.T, s *client.Subscription, handle client.Handler, opts ...client.ConsumeOption) {
	var running sync.WaitGroup
	running.Go(func() { _ = s.Consume(t.Context(), handle, opts...) })
	t.Cleanup(running.Wait)
}

func TestLaterWorkersShareSlowJobs(t *testing.T) {
	inBubble(t, 1, workStore("type: shared"), func(t *testing.T, servers *perduretest.Cluster) {
		publishJobs(t, servers.Connect(t), 100)
		var done [4]atomic.Int32
		for i := range done {
			consumeInBackground(t, subscribe(t, servers.Connect(t)), func(_ context.Context, d client.Delivery) error {
				if d.DeliveryCount() != 0 {
					t.Errorf("message %v counts as redelivered", d.ID())
				}
				time.Sleep(time.Second)
				done[i].Add(1)
				return nil
			})
			time.Sleep(time.Second)
		}
		time.Sleep(30 * time.Second)
		total := int32(0)
		for i := range done {
			total += done[i].Load()
			if done[i].Load() < 15 {
				t.Errorf("worker %d has done %d jobs", i, done[i].Load())
			}
		}
		if total != 100 {
			t.Errorf("%d jobs are done", total)
		}
	})
}

// The prefetch follows the handler up and down, also through a change of leader, and one worker keeps the order.
func TestPrefetchFollowsTheHandler(t *testing.T) {
	inBubble(t, 3, workStore("type: shared"), func(t *testing.T, servers *perduretest.Cluster) {
		c := servers.Connect(t)
		publishJobs(t, c, 2000)
		var each atomic.Int64
		var last message.ID
		consumeInBackground(t, subscribe(t, c), func(_ context.Context, d client.Delivery) error {
			if d.ID() != last+1 {
				t.Errorf("message %v follows %v", d.ID(), last)
			}
			last = d.ID()
			time.Sleep(time.Duration(each.Load()))
			return nil
		})
		for i, step := range []struct {
			each        time.Duration
			least, most uint64
		}{{time.Second, 0, 1}, {10 * time.Millisecond, 5, 13}, {time.Second, 0, 1}, {time.Second, 0, 1}, {2 * time.Millisecond, 40, 60}} {
			each.Store(int64(step.each))
			if i == 3 {
				servers.Kill(servers.Leader())
				time.Sleep(5 * time.Second)
			}
			time.Sleep(2500 * time.Millisecond)
			held := must[*client.DurableInfo](t)(c.Admin().Durable(t.Context(), "flights", "work")).Unacked
			if held < step.least || held > step.most {
				t.Errorf("step %d: with %v for each job, the subscription holds %d", i, step.each, held)
			}
		}
	})
}

func TestChosenPrefetchStays(t *testing.T) {
	stores := "{name: flights, endpoint: true, durables: [{name: defined, type: shared, prefetch: 7}, {name: given, type: shared}, {name: fetches, type: shared}]}"
	inBubble(t, 1, stores, func(t *testing.T, servers *perduretest.Cluster) {
		c := servers.Connect(t)
		publishJobs(t, c, 20)
		hang := func(ctx context.Context, _ client.Delivery) error {
			<-ctx.Done()
			return ctx.Err()
		}
		consumeInBackground(t, subscribe(t, c, client.Durable("defined")), hang)
		consumeInBackground(t, subscribe(t, c, client.Durable("given"), client.Prefetch(9)), hang)
		fetches := subscribe(t, c, client.Durable("fetches"))
		consumeInBackground(t, fetches, func(ctx context.Context, d client.Delivery) error {
			time.Sleep(time.Second)
			_, err := fetches.Fetch(ctx, 5)
			return errors.Join(err, hang(ctx, d))
		})
		time.Sleep(2 * time.Second)
		for name, want := range map[string]uint64{"defined": 7, "given": 9, "fetches": 20} {
			if held := must[*client.DurableInfo](t)(c.Admin().Durable(t.Context(), "flights", name)).Unacked; held != want {
				t.Errorf("the subscriber of %s holds %d messages, want %d", name, held, want)
			}
		}
	})
}

func TestHandlerHearsOfItsLoss(t *testing.T) {
	for name, c := range map[string]struct {
		keys, why string
		cause     func(*testing.T, *perduretest.Cluster)
	}{
		"timeout":  {"type: shared, ack_timeout: 2s", "ack_timeout of 2s", func(*testing.T, *perduretest.Cluster) {}},
		"takeover": {"type: standard", "FORCE_CLOSED", func(t *testing.T, servers *perduretest.Cluster) { subscribe(t, servers.Connect(t)) }},
	} {
		for _, opts := range [][]client.ConsumeOption{nil, {client.CancelOnLoss()}} {
			t.Run(fmt.Sprint(name, len(opts)), func(t *testing.T) {
				inBubble(t, 1, workStore(c.keys), func(t *testing.T, servers *perduretest.Cluster) {
					var log warningLog
					worker := servers.Connect(t, log.option())
					publishJobs(t, worker, 1)
					began := make(chan context.Context, 10)
					consumeInBackground(t, subscribe(t, worker), func(ctx context.Context, _ client.Delivery) error {
						began <- ctx
						<-ctx.Done()
						return ctx.Err()
					}, opts...)
					ctx := <-began
					time.Sleep(time.Second)
					if ctx.Err() != nil || log.count("lost") != 0 {
						t.Fatal("the handler has lost its message too early")
					}
					c.cause(t, servers)
					time.Sleep(2 * time.Second)
					if log.count("a running handler has lost its message") != 1 || log.count(c.why) == 0 {
						t.Errorf("the log has no single warning about %s", c.why)
					}
					if errors.Is(context.Cause(ctx), client.ErrNotOwner) != (opts != nil) {
						t.Errorf("the handler's context has the cause %v", context.Cause(ctx))
					}
				})
			})
		}
	}
}

func TestHandlerKeepsItsMessageWithExtendAndUnderANewLeader(t *testing.T) {
	inBubble(t, 3, workStore("type: shared, ack_timeout: 2s"), func(t *testing.T, servers *perduretest.Cluster) {
		c := servers.Connect(t)
		publishJobs(t, c, 1)
		s := subscribe(t, c)
		check(t, "consume", s.Consume(t.Context(), func(ctx context.Context, d client.Delivery) error {
			check(t, "extend", d.Extend(time.Minute), nil)
			time.Sleep(5 * time.Second)
			servers.Kill(servers.Leader())
			time.Sleep(10 * time.Second)
			check(t, "the handler's context", context.Cause(ctx), nil)
			return s.Drain(ctx)
		}, client.CancelOnLoss()), nil)
	})
}

func TestDrainFromHandlers(t *testing.T) {
	inBubble(t, 1, workStore("type: shared"), func(t *testing.T, servers *perduretest.Cluster) {
		c := servers.Connect(t)
		publishJobs(t, c, 10)
		type source interface {
			Consume(context.Context, client.Handler, ...client.ConsumeOption) error
			Drain(context.Context) error
		}
		for i, merged := range []bool{false, true} {
			var s source = subscribe(t, c)
			if merged {
				s = client.Merge(s.(*client.Subscription))
			}
			check(t, "consume", s.Consume(t.Context(), func(context.Context, client.Delivery) error {
				time.Sleep(time.Second)
				ctx, cancel := context.WithCancel(context.Background())
				defer cancel()
				check(t, "drain", s.Drain(ctx), nil)
				time.Sleep(time.Second)
				return nil
			}, client.Workers(2)), nil)
			if got := must[*client.DurableInfo](t)(c.Admin().Durable(t.Context(), "flights", "work")); got.Acked != uint64(2*i+2) || got.Subscribers != 0 {
				t.Errorf("merged %v: %d messages are acknowledged, and %d subscribers are left", merged, got.Acked, got.Subscribers)
			}
		}
	})
}

func TestCloseReportsWhatNoCallHas(t *testing.T) {
	inBubble(t, 1, "{name: flights, endpoint: true, max_message_size: 1KiB, unwanted: refuse}", func(t *testing.T, servers *perduretest.Cluster) {
		ctx, large := t.Context(), &message.Message{Body: make([]byte, 2000)}
		for name, c := range map[string]struct {
			use  func(*client.Publisher)
			want error
		}{
			"dropped":       {func(p *client.Publisher) { p.PublishAsync(ctx, text("a")) }, client.ErrUnwanted},
			"dropped batch": {func(p *client.Publisher) { p.PublishBatchAsync(ctx, []*message.Message{text("a")}) }, client.ErrUnwanted},
			"refused":       {func(p *client.Publisher) { p.PublishAsync(ctx, large) }, client.ErrMessageTooLarge},
			"waited":        {func(p *client.Publisher) { _, _ = p.PublishAsync(ctx, text("a")).Wait(ctx) }, nil},
			"asked":         {func(p *client.Publisher) { _ = p.PublishAsync(ctx, large).Refused() }, nil},
			"synchronous":   {func(p *client.Publisher) { _, _ = p.Publish(ctx, text("a")) }, nil},
			"flushed": {func(p *client.Publisher) {
				p.PublishAsync(ctx, text("a"))
				_ = p.Flush(ctx)
			}, nil},
			"one of two": {func(p *client.Publisher) {
				<-p.PublishAsync(ctx, text("a")).Done()
				_, _ = p.PublishAsync(ctx, text("b")).Wait(ctx)
			}, client.ErrUnwanted},
		} {
			owner := servers.Connect(t)
			p := must[*client.Publisher](t)(owner.Publisher(ctx, "flights"))
			c.use(p)
			check(t, name, p.Close(ctx), c.want)
			check(t, name+", again", p.Close(ctx), nil)
			c.use(must[*client.Publisher](t)(owner.Publisher(ctx, "flights")))
			check(t, name+", by the client", owner.Close(ctx), c.want)
		}
	})
}

func TestCallsNameWhyTheyWaited(t *testing.T) {
	stores := "{name: flights, endpoint: true, message_limit: 1, maps: independent, durables: [{name: work, type: shared}]}"
	inBubble(t, 3, stores, func(t *testing.T, servers *perduretest.Cluster) {
		c := servers.Connect(t)
		publishJobs(t, c, 1)
		p, s := must[*client.Publisher](t)(c.Publisher(t.Context(), "flights")), subscribe(t, c, client.Durable("work"))
		m, d := must[*client.Map](t)(c.Map(t.Context(), "flights", "map")), receive(t, s)
		names := func(why string, call func(context.Context) error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			err := call(ctx)
			_, reason, _ := strings.Cut(fmt.Sprint(err), "the call waited: ")
			if !errors.Is(err, context.DeadlineExceeded) || reason == "" || !strings.Contains(reason, why) || errors.Is(err, client.ErrStoreFull) {
				t.Errorf("the error is %v, want one whose text has %q", err, why)
			}
		}
		names("STORE_FULL", func(ctx context.Context) error { return second(p.Publish(ctx, text("a"))) })
		names("STORE_FULL", p.Flush)
		servers.Kill("s1")
		servers.Kill("s2")
		names("leader", func(ctx context.Context) error { return second(m.Get(ctx, "a")) })
		names("leader", func(ctx context.Context) error { return second(s.Receive(ctx)) })
		names("leader", d.AckSync)
		names("leader", p.Flush)
	})
}

func second[T any](_ T, err error) error { return err }

func TestExpiredDurableRaisesAnEvent(t *testing.T) {
	for _, recreated := range []bool{false, true} {
		t.Run(fmt.Sprint(recreated), func(t *testing.T) {
			inBubble(t, 1, "{name: flights, endpoint: true}", func(t *testing.T, servers *perduretest.Cluster) {
				var offline atomic.Bool
				var losses atomic.Int32
				conns := make(chan net.Conn, 100)
				c := servers.Connect(t, client.OnEvent(func(e client.Event) {
					if e.Name == client.EventDataLoss && e.Reason == client.ReasonDurableGone && e.Durable == "work" {
						losses.Add(1)
					}
				}), client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
					if offline.Load() {
						return nil, errors.New("no network")
					}
					conn, err := servers.Dial(ctx, address)
					conns <- conn
					return conn, err
				}))
				opts := []client.SubscribeOption{client.Durable("work"), client.Shared(), client.WithRules(client.Rules{DurableTTL: 20 * time.Second})}
				subscribe(t, c, opts...)
				for want, away := range []time.Duration{time.Second, time.Minute} {
					offline.Store(true)
					for len(conns) > 0 {
						_ = (<-conns).Close()
					}
					time.Sleep(away)
					if recreated && want == 1 {
						subscribe(t, servers.Connect(t), opts...)
					}
					offline.Store(false)
					time.Sleep(15 * time.Second)
					if int(losses.Load()) != want {
						t.Errorf("%d events after %v without a network, want %d", losses.Load(), away, want)
					}
				}
			})
		})
	}
}

// 100 maps have equal keys. They keep their own values through killed leaders, and a save with its load.
func TestHundredMapsStayApart(t *testing.T) {
	inBubble(t, 3, "{name: flights, endpoint: true, maps: independent, durables: [{name: work, type: shared}]}", func(t *testing.T, servers *perduretest.Cluster) {
		ctx, c := t.Context(), servers.Connect(t)
		var maps []*client.Map
		for i := range 100 {
			maps = append(maps, must[*client.Map](t)(c.Map(ctx, "flights", fmt.Sprint("map", i))))
		}
		write := func(round int) {
			tx := c.Tx().Publish("flights", &message.Message{Key: "tin"})
			for i, m := range maps {
				tx.Put(m, "tin", fmt.Append(nil, round, i)).Put(m, "gold", fmt.Append(nil, round, i))
			}
			check(t, "put", second(tx.Commit(ctx)), nil)
			check(t, "delete", maps[round].Delete(ctx, "gold"), nil)
		}
		verify := func(round int) {
			t.Helper()
			for i, m := range maps {
				want := []string{fmt.Sprint(round, i), fmt.Sprint(round, i)}
				if i == round {
					want[1] = ""
				}
				got := must[[]client.Entry](t)(m.GetMany(ctx, []string{"tin", "gold"}))
				if !slices.Equal([]string{string(got[0].Value), string(got[1].Value)}, want) {
					t.Fatalf("map %d has %q and %q, want %q", i, got[0].Value, got[1].Value, want)
				}
			}
			if n := must[*client.DurableInfo](t)(c.Admin().Durable(ctx, "flights", "work")).Pending; n != uint64(round+1) {
				t.Fatalf("the queue has %d messages after round %d", n, round)
			}
		}
		for round := range 3 {
			write(round)
			leader := servers.Leader()
			servers.Kill(leader)
			verify(round)
			servers.Restart(leader)
		}
		var file bytes.Buffer
		check(t, "save", second(admin.New(c).SaveCluster(ctx, "main", admin.SaveRequest{Online: true, Out: func() (io.Writer, error) {
			file.Reset()
			return &file, nil
		}})), nil)
		write(3)
		check(t, "suspend", second(admin.New(c).SuspendCluster(ctx, "main")), nil)
		check(t, "load", second(admin.New(c).LoadCluster(ctx, "main", admin.LoadRequest{Replace: true, Open: func() (io.ReadCloser, error) {
			return io.NopCloser(bytes.NewReader(file.Bytes())), nil
		}})), nil)
		check(t, "resume", admin.New(c).ResumeCluster(ctx, "main"), nil)
		verify(2)
		write(3)
		verify(3)
	})
}

func TestConflictHasOneReaction(t *testing.T) {
	inBubble(t, 1, workStore("type: shared")+", {name: kv, endpoint: true}", func(t *testing.T, servers *perduretest.Cluster) {
		ctx, c := t.Context(), servers.Connect(t)
		m := must[*client.Map](t)(c.Map(ctx, "kv", "counts"))
		publishJobs(t, c, 2)
		s := subscribe(t, c)
		purged, done := receive(t, s), receive(t, s)
		commit := func(d client.Delivery, revision message.ID, gone bool) {
			t.Helper()
			_, err := c.Tx().ExpectRevision(m, "n", revision).Ack(d).Commit(ctx)
			if !errors.Is(err, client.ErrConflict) || errors.Is(err, client.ErrDeliveryGone) != gone {
				t.Errorf("the error is %v; gone should be %v", err, gone)
			}
		}
		commit(purged, 7, false)
		check(t, "ack", done.AckSync(ctx), nil)
		commit(done, 0, true)
		check(t, "purge", second(admin.New(c).PurgeDurable(ctx, "flights", "work", 0)), nil)
		commit(purged, 0, true)
		commit(purged, 7, true)
	})
}

// After its own acknowledgement, the Drain of a handler is the usual one. Before it, the drain keeps its deadline.
func TestDrainFromAHandlerKeepsItsPromises(t *testing.T) {
	inBubble(t, 1, workStore("type: shared"), func(t *testing.T, servers *perduretest.Cluster) {
		c := servers.Connect(t)
		publishJobs(t, c, 3)
		s := subscribe(t, c)
		check(t, "consume", s.Consume(t.Context(), func(ctx context.Context, d client.Delivery) error {
			check(t, "drain", errors.Join(d.Ack(), s.Drain(ctx)), nil)
			check(t, "the ended subscription", d.Nack(), client.ErrClosed)
			return nil
		}), nil)
		s = subscribe(t, c)
		check(t, "consume beside a handler that hangs", s.Consume(t.Context(), func(ctx context.Context, d client.Delivery) error {
			if d.ID() == 2 {
				<-ctx.Done()
				return ctx.Err()
			}
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return s.Drain(ctx)
		}, client.Workers(2), client.CancelOnLoss()), context.DeadlineExceeded)
	})
}

func TestTableTakesNoValueOfAnIndependentMap(t *testing.T) {
	inBubble(t, 1, "{name: flights, endpoint: true, maps: independent}", func(t *testing.T, servers *perduretest.Cluster) {
		ctx, c := t.Context(), servers.Connect(t)
		whole := must[*client.Table](t)(c.Table(ctx, "flights"))
		revision := must[message.ID](t)(must[*client.Map](t)(c.Map(ctx, "flights", "stock")).Put(ctx, "tin", []byte("7")))
		check(t, "the running table", whole.Wait(ctx, revision), nil)
		for _, table := range []*client.Table{whole, must[*client.Table](t)(c.Table(ctx, "flights"))} {
			if s := table.Status(); s.Rows != 0 {
				t.Errorf("a table of the whole store has the put: %+v", s)
			}
		}
		_, found, err := must[*client.Table](t)(c.Table(ctx, "flights", client.OfLastValues("stock"))).Get("tin")
		if !found {
			t.Errorf("the table of the map lacks its key: %v", err)
		}
	})
}

func TestHandlersOfSeveralSubscriptionsDrain(t *testing.T) {
	inBubble(t, 1, "{name: flights, endpoint: true, durables: [{name: a, type: shared}, {name: b, type: shared}]}", func(t *testing.T, servers *perduretest.Cluster) {
		c := servers.Connect(t)
		publishJobs(t, c, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		m := client.Merge(subscribe(t, c, client.Durable("a")), subscribe(t, c, client.Durable("b")))
		check(t, "consume", m.Consume(ctx, func(ctx context.Context, _ client.Delivery) error {
			time.Sleep(time.Second)
			check(t, "drain", m.Drain(ctx), nil)
			return nil
		}, client.Workers(2)), nil)
	})
}

func TestSuspensionCancelsNoHandler(t *testing.T) {
	inBubble(t, 1, workStore("type: shared, ack_timeout: 5s"), func(t *testing.T, servers *perduretest.Cluster) {
		c := servers.Connect(t)
		publishJobs(t, c, 1)
		s := subscribe(t, c)
		check(t, "consume", s.Consume(t.Context(), func(ctx context.Context, _ client.Delivery) error {
			check(t, "suspend", second(admin.New(c).SuspendCluster(t.Context(), "main")), nil)
			time.Sleep(14 * time.Second)
			check(t, "resume", admin.New(c).ResumeCluster(t.Context(), "main"), nil)
			time.Sleep(3 * time.Second)
			check(t, "the handler's context", context.Cause(ctx), nil)
			time.Sleep(10 * time.Second)
			check(t, "the handler's context, later", context.Cause(ctx), client.ErrNotOwner)
			return s.Drain(t.Context())
		}, client.CancelOnLoss()), nil)
	})
}
