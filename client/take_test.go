//go:build integration

package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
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

const takeRealm = `realm: shop
clusters:
  - name: main
    durability: async
    suspend_grace: 10ms
    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]
    stores:
      - name: orders
        retention: {time: 1h}
        durables:
          - {name: one, type: standard}
          - {name: many, type: shared}
          - {name: once, type: shared, max_deliveries: 1, dead_letter: failed}
          - {name: latest, type: last-value}
      - {name: failed}
endpoints:
  - {name: orders, store: orders, templates: [ftl.shared.template]}
`

type takeRig struct {
	room
	cluster *perduretest.Cluster
}

func startTaking(t *testing.T, servers int) takeRig {
	definition := takeRealm
	if servers == 1 {
		definition = strings.Replace(definition, ", {name: m2, server: s2}, {name: m3, server: s3}", "", 1)
	}
	cluster := startServers(t, servers, perduretest.Realm(definition))
	return takeRig{room{t, txContext(t), cluster.Connect(t)}, cluster}
}

func (r takeRig) publish(n int) {
	r.t.Helper()
	_, err := r.c.Tx().Publish("orders", slices.Repeat([]*message.Message{text("job")}, n)...).Commit(r.ctx)
	r.check(err)
}

// take takes up to most messages for an hour. It must get the wanted ones.
func (r takeRig) take(durable string, most int, want ...message.ID) []client.Taken {
	r.t.Helper()
	o := client.TakeOptions{Max: most, Lease: time.Hour}
	if len(want) > 0 {
		o.Wait = time.Minute
	}
	taken, err := r.c.Take(r.ctx, "orders", durable, o)
	r.check(err)
	if !slices.EqualFunc(taken, want, func(m client.Taken, id message.ID) bool { return m.ID() == id }) {
		r.t.Fatalf("durable %s hands out %d messages, want %v", durable, len(taken), want)
	}
	return taken
}

func (r takeRig) settle(durable string, s client.Settlement, want error) {
	r.t.Helper()
	results, err := r.c.Settle(r.ctx, "orders", durable, s)
	r.check(err)
	check(r.t, "settlement", results[0], want)
}

func TestTakeAndSettle(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTakeAndSettle)
}

func testTakeAndSettle(t *testing.T) {
	r := startTaking(t, 1)
	r.take("many", 9)
	r.publish(5)
	taker := r.cluster.Connect(t)
	taken, err := taker.Take(r.ctx, "orders", "many", client.TakeOptions{Max: 9, Wait: time.Minute})
	r.check(errors.Join(err, taker.Close(r.ctx)))
	if len(taken) != 5 || string(taken[4].Body()) != "job" || taken[4].Lease() != client.DefaultLease || taken[4].DeliveryCount() != 0 {
		t.Fatalf("taken: %v", taken)
	}
	d, err := r.c.Admin().Durable(r.ctx, "orders", "many")
	if r.check(err); d.Unacked != 5 {
		t.Errorf("the durable shows %d leased messages", d.Unacked)
	}
	receipt := func(i int) client.LeaseReceipt {
		return must[client.LeaseReceipt](t)(client.ParseLeaseReceipt(taken[i].Receipt().String()))
	}
	other := r.take("one", 1, 1)[0].Receipt()
	forged := other
	forged.Durable = "many"
	results, again, err := r.c.SettleAndTake(r.ctx, "orders", "many", []client.Settlement{
		client.Ack(receipt(0)), client.Ack(client.LeaseReceipt{}), client.Nack(receipt(1), 0, ""), client.Ack(other), client.Ack(forged),
		client.Release(receipt(2)), client.Extend(receipt(3), time.Hour), client.Nack(receipt(4), time.Hour, ""),
	}, client.TakeOptions{Max: 9, Wait: time.Minute})
	r.check(err)
	for i, want := range []error{nil, client.ErrInvalidArgument, nil, client.ErrInvalidArgument, client.ErrEpochChanged, nil, nil, nil} {
		check(t, "settlement", results[i], want)
	}
	if len(again) != 2 || again[0].FailedDeliveries() != 1 || again[1].FailedDeliveries() != 0 {
		t.Fatalf("taken again: %v", again)
	}
	r.settle("many", client.Ack(receipt(0)), nil)
	r.settle("many", client.Ack(receipt(1)), client.ErrNotOwner)

	for _, want := range []error{nil, client.ErrConflict} {
		_, err = r.c.Tx().AckReceipts(receipt(3), other).Publish("orders", text("result")).Commit(r.ctx)
		check(t, "transaction", err, want)
	}
	_, err = r.c.Tx().AckReceipts(client.LeaseReceipt{}).Commit(r.ctx)
	check(t, "transaction without a receipt", err, client.ErrInvalidArgument)
	r.take("one", 9, 2, 3, 4, 5, 6)

	// A rejection and the end of a lease both make dead letters.
	r.settle("once", client.Reject(r.take("once", 1, 1)[0].Receipt(), "poison"), nil)
	_, err = r.c.Take(r.ctx, "orders", "once", client.TakeOptions{Wait: time.Minute, Lease: client.MinLease})
	r.check(err)
	r.await(func(s *client.Status) bool {
		return slices.ContainsFunc(s.Clusters[0].Stores, func(s client.StoreStatus) bool { return s.DeadLetters == 2 })
	})

	_, err = admin.New(r.c).SetReadOnly(r.ctx, "main", "orders", true)
	r.check(err)
	r.settle("many", client.Ack(r.take("many", 9, 6)[0].Receipt()), nil)
}

func TestRefusedTakes(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRefusedTakes)
}

func testRefusedTakes(t *testing.T) {
	r := startTaking(t, 1)
	s, err := r.c.Subscribe(r.ctx, "orders", client.Durable("one"))
	r.check(err)
	for _, c := range []struct {
		endpoint, durable string
		o                 client.TakeOptions
		want              error
	}{
		{"orders", "many", client.TakeOptions{Max: client.MaxTake + 1}, client.ErrInvalidArgument},
		{"orders", "many", client.TakeOptions{Lease: client.MinLease - 1}, client.ErrInvalidArgument},
		{"orders", "", client.TakeOptions{}, client.ErrInvalidName},
		{"orders", "_all", client.TakeOptions{}, client.ErrInvalidName},
		{"nothing", "many", client.TakeOptions{}, client.ErrNoSuchEndpoint},
		{"orders", "nothing", client.TakeOptions{}, client.ErrNoSuchDurable},
		{"orders", "latest", client.TakeOptions{}, client.ErrKindMismatch},
		{"orders", "one", client.TakeOptions{}, client.ErrAlreadySubscribed},
	} {
		_, err := r.c.Take(r.ctx, c.endpoint, c.durable, c.o)
		check(t, c.endpoint+"/"+c.durable, err, c.want)
	}
	ended, cancel := context.WithCancel(r.ctx)
	cancel()
	_, err = r.c.Take(ended, "orders", "many", client.TakeOptions{})
	check(t, "a context that has ended", err, context.Canceled)
	r.check(s.Close(r.ctx))
	for err = client.ErrAlreadySubscribed; errors.Is(err, client.ErrAlreadySubscribed); { // Close may not wait for the server
		_, err = r.c.Take(r.ctx, "orders", "one", client.TakeOptions{Wait: time.Millisecond})
	}
	r.check(err)
}

func TestReceiptsOfAnotherLineage(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReceiptsOfAnotherLineage)
}

func testReceiptsOfAnotherLineage(t *testing.T) {
	r := startTaking(t, 1)
	operator := admin.New(r.c)
	create := func() {
		_, err := operator.EnsureDurable(r.ctx, "orders", "mine", client.Shared(), client.FromID(1))
		r.check(err)
	}
	r.publish(2)
	create()
	deleted, rewound := r.take("mine", 1, 1)[0].Receipt(), r.take("many", 1, 1)[0].Receipt()
	r.check(operator.DeleteDurable(r.ctx, "orders", "mine"))
	create()
	_, err := operator.RewindDurable(r.ctx, "orders", "many", client.FromID(1))
	r.check(err)
	for _, old := range []client.LeaseReceipt{deleted, rewound} {
		r.settle(old.Durable, client.Ack(old), client.ErrEpochChanged)
		_, err = r.c.Tx().AckReceipts(old).Commit(r.ctx)
		check(t, "transaction", err, client.ErrConflict)
	}

	saved := r.take("many", 1, 1)[0].Receipt()
	var file bytes.Buffer
	_, err = operator.SaveCluster(r.ctx, "main", admin.SaveRequest{Online: true, Out: func() (io.Writer, error) { return &file, nil }})
	r.check(err)
	later := r.take("many", 1, 2)[0].Receipt()
	_, err = operator.SuspendCluster(r.ctx, "main")
	r.check(err)
	_, err = operator.LoadCluster(r.ctx, "main", admin.LoadRequest{Replace: true, Open: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(file.Bytes())), nil }})
	r.check(errors.Join(err, operator.ResumeCluster(r.ctx, "main")))
	r.settle("many", client.Ack(later), client.ErrEpochChanged)
	r.take("many", 9, 2)
	r.settle("many", client.Release(saved), nil)
	r.take("many", 9, 1)
}

// deafConn loses what it reads once deaf is closed. It fails when cut is closed, too.
type deafConn struct {
	net.Conn
	deaf, cut <-chan struct{}
}

func (c deafConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	select {
	case <-c.deaf:
		<-c.cut
		return 0, io.ErrUnexpectedEOF
	default:
		return n, err
	}
}

// The client repeats a settlement whose answer is lost. If the durable was rewound meanwhile, the refusal
// does not tell what the first attempt did.
func TestRepeatedSettlementCrossesARewind(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRepeatedSettlementCrossesARewind)
}

func testRepeatedSettlementCrossesARewind(t *testing.T) {
	r := startTaking(t, 1)
	deaf := make(chan struct{})
	outage, hear := context.WithCancel(r.ctx)
	defer hear()
	worker := takeRig{room{t, r.ctx, r.cluster.Connect(t, client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		c, err := r.cluster.Dial(ctx, address)
		if err == nil && outage.Err() == nil {
			c = deafConn{c, deaf, outage.Done()}
		}
		return c, err
	}))}, r.cluster}
	r.publish(2)
	taken := worker.take("many", 2, 1, 2)
	close(deaf)
	result := make(chan error, 1)
	go func() {
		results, err := worker.c.Settle(r.ctx, "orders", "many", client.Ack(taken[0].Receipt()))
		result <- errors.Join(append(results, err)...)
	}()
	r.await(func(s *client.Status) bool {
		return slices.ContainsFunc(s.Clusters[0].Stores, func(s client.StoreStatus) bool {
			return slices.ContainsFunc(s.Durables, func(d client.DurableStatus) bool { return d.Name == "many" && d.Pending == 1 })
		})
	})
	_, err := r.c.Admin().RewindDurable(r.ctx, "orders", "many", client.FromID(2))
	r.check(err)
	hear()
	if err := <-result; !errors.Is(err, client.ErrEpochChanged) || !errors.Is(err, client.ErrOutcomeUnknown) {
		t.Errorf("an acknowledgement that took effect: %v", err)
	}
	results, err := r.c.Settle(r.ctx, "orders", "many", client.Ack(taken[1].Receipt()))
	r.check(err)
	if err := results[0]; !errors.Is(err, client.ErrEpochChanged) || errors.Is(err, client.ErrOutcomeUnknown) {
		t.Errorf("an acknowledgement that was sent once: %v", err)
	}
}

func TestLeasesOutlastServers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLeasesOutlastServers)
}

func testLeasesOutlastServers(t *testing.T) {
	r := startTaking(t, 3)
	r.publish(1)
	held := r.take("many", 1, 1)[0].Receipt()
	all := []string{"s1", "s2", "s3"}
	for i, servers := range [][]string{{r.cluster.Leader()}, all} {
		waiting := make(chan []client.Taken)
		go func() {
			taken, _ := r.c.Take(r.ctx, "orders", "many", client.TakeOptions{Max: 9, Wait: time.Minute, Lease: time.Hour})
			waiting <- taken
		}()
		for _, s := range servers {
			r.cluster.Kill(s)
		}
		for _, s := range servers {
			r.cluster.Restart(s)
		}
		r.publish(1)
		if got := <-waiting; len(got) != 1 || got[0].ID() != message.ID(2+i) || got[0].FailedDeliveries() != 0 {
			t.Fatalf("after a restart of %v: %v", servers, got)
		}
		r.settle("many", client.Extend(held, time.Hour), nil)
	}
}

// A receipt stays valid, also for a transaction, while the cluster is suspended and the store moves.
func TestLeaseMovesWithItsStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLeaseMovesWithItsStore)
}

func testLeaseMovesWithItsStore(t *testing.T) {
	r := room{t, txContext(t), startServers(t, 1, perduretest.Realm(movingRealm("sync"))).Connect(t)}
	admin := admin.New(r.c)
	_, err := admin.EnsureDurable(r.ctx, "b", "work", client.Shared())
	r.check(err)
	published(r.ctx, t, r.c, "b", 2)
	taken, err := r.c.Take(r.ctx, "b", "work", client.TakeOptions{Max: 9, Wait: time.Minute, Lease: time.Hour})
	if r.check(err); len(taken) != 2 {
		t.Fatalf("taken: %v", taken)
	}
	_, err = admin.SuspendCluster(r.ctx, "main")
	r.check(err)
	_, err = admin.ApplyRealm(r.ctx, []byte(movingRealm("async")), "async")
	r.check(errors.Join(err, admin.ResumeCluster(r.ctx, "main")))
	results, again, err := r.c.SettleAndTake(r.ctx, "b", "work", []client.Settlement{client.Extend(taken[0].Receipt(), 0)}, client.TakeOptions{})
	if r.check(errors.Join(append(results, err)...)); len(again) > 0 {
		t.Errorf("taken again: %v", again)
	}
	_, err = r.c.Tx().AckReceipts(taken[1].Receipt()).Commit(r.ctx)
	r.check(err)
}

// Callers give up at all moments. No message stays with them, and no delivery fails.
func TestManyTakers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testManyTakers)
}

func testManyTakers(t *testing.T) {
	const messages = 600
	r := startTaking(t, 1)
	all, finish := context.WithCancel(r.ctx)
	defer finish()
	var seen [1 + messages]atomic.Bool
	var done atomic.Int64
	var callers sync.WaitGroup
	for i := range 16 {
		callers.Go(func() {
			for patience := time.Duration(i+1) * 20 * time.Microsecond; all.Err() == nil; patience += patience / 4 {
				ctx, cancel := context.WithTimeout(all, patience)
				taken, err := r.c.Take(ctx, "orders", "many", client.TakeOptions{Max: 1 + i%4, Wait: time.Hour, Lease: time.Hour})
				if cancel(); err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, client.ErrTimeout) && all.Err() == nil {
					t.Error(err)
					finish()
				}
				for _, m := range taken {
					results, err := r.c.Settle(r.ctx, "orders", "many", client.Ack(m.Receipt()))
					if err = errors.Join(append(results, err)...); err != nil || seen[m.ID()].Swap(true) || m.FailedDeliveries() > 0 {
						t.Errorf("message %v, after %d failures: %v", m.ID(), m.FailedDeliveries(), err)
					}
					if patience = time.Duration(i+1) * 20 * time.Microsecond; done.Add(1) == messages {
						finish()
					}
				}
			}
		})
	}
	for range messages / 20 {
		r.publish(20)
	}
	if callers.Wait(); done.Load() != messages {
		t.Errorf("%d of %d messages are done", done.Load(), messages)
	}
}

func TestReplyByReceipt(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReplyByReceipt)
}

func testReplyByReceipt(t *testing.T) {
	r := startTaking(t, 1)
	r.publish(1)
	_, err := r.c.Reply(r.ctx, r.take("many", 1, 1)[0].Receipt(), text("pong"))
	check(t, "reply to a plain message", err, client.ErrInvalidArgument)
	var requester sync.WaitGroup
	defer requester.Wait()
	requester.Go(func() {
		if reply, err := r.c.Request(r.ctx, "orders", text("ping")); err != nil || string(reply.Body) != "pong" {
			t.Errorf("reply %v: %v", reply, err)
		}
	})
	receipt, err := client.ParseLeaseReceipt(r.take("many", 1, 2)[0].Receipt().String())
	r.check(err)
	if confirmed, err := r.cluster.Connect(t).Reply(r.ctx, receipt, text("pong")); err != nil || !confirmed {
		t.Errorf("confirmed %v: %v", confirmed, err)
	}
}

// BenchmarkTake takes and acknowledges a backlog of messages of 128 bytes, on three servers in this process.
func BenchmarkTake(b *testing.B) {
	for _, load := range []struct{ callers, most int }{{4, 100}, {64, 1}} {
		b.Run(fmt.Sprintf("%dx%d", load.callers, load.most), func(b *testing.B) {
			ctx, c := b.Context(), perduretest.StartCluster(b, 3, perduretest.Realm(txRealm)).Connect(b)
			p, err := c.Publisher(ctx, "orders")
			if err != nil {
				b.Fatal(err)
			}
			m := &message.Message{Body: make([]byte, 128)}
			for range b.N {
				p.PublishAsync(ctx, m)
			}
			if err := p.Flush(ctx); err != nil {
				b.Fatal(err)
			}
			b.ResetTimer()
			var callers sync.WaitGroup
			for range load.callers {
				callers.Go(func() {
					for acks := []client.Settlement{}; ; acks = acks[:0] {
						taken, err := c.Take(ctx, "orders", "work", client.TakeOptions{Max: load.most})
						for _, m := range taken {
							acks = append(acks, client.Ack(m.Receipt()))
						}
						if _, failed := c.Settle(ctx, "orders", "work", acks...); err != nil || failed != nil {
							b.Error(err, failed)
						}
						if len(taken) == 0 {
							return
						}
					}
				})
			}
			callers.Wait()
		})
	}
}
