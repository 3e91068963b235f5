//go:build integration

package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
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

// repeats fails unless a call has returned the receipts first again.
func (f *forking) repeats(first []client.Receipt) func([]client.Receipt, error) {
	return func(got []client.Receipt, err error) {
		f.t.Helper()
		same := func(a, b client.Receipt) bool {
			return a.ID == b.ID && a.Interested == b.Interested && a.Store == b.Store && a.Confirmed && a.Duplicate
		}
		if err != nil || !slices.EqualFunc(got, first, same) {
			f.t.Fatalf("the repeat of %+v returns %+v, %v", first, got, err)
		}
	}
}

func (f *forking) fails(want error, says string) func([]client.Receipt, error) {
	return func(_ []client.Receipt, err error) {
		f.t.Helper()
		if !errors.Is(err, want) || errors.Is(err, client.ErrOutcomeUnknown) || !strings.Contains(err.Error(), says) {
			f.t.Fatalf("%v, want %v with %q", err, want, says)
		}
	}
}

func TestPublishOnce(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPublishOnce)
}

func testPublishOnce(t *testing.T) {
	f := newForking(t, 1, "memory", "{name: m1, server: s1}")
	ctx, c := f.ctx, f.c
	s := sure(c.Subscribe(ctx, "orders", client.Durable("work")))(f)
	p := sure(c.Publisher(ctx, "orders"))(f)
	batch := []*message.Message{body("now"), {Body: []byte("later"), DeliverAfter: time.Hour}}
	first := sure(p.PublishOnce(ctx, "k", batch...))(f)
	if first[0].ID != 1 || first[1].ID != 2 || first[0].Duplicate || !first[0].Interested {
		t.Fatalf("%+v", first)
	}
	f.repeats(first)(sure(f.servers.Connect(t).Publisher(ctx, "orders"))(f).PublishOnce(ctx, "k", batch...))
	f.repeats(first)(c.TxOnce("k").ExpectLast("orders", 0).Publish("orders", batch...).Commit(ctx))
	f.fails(client.ErrConflict, "publish key")(p.PublishOnce(ctx, "k", batch[0]))
	if other := sure(c.TxOnce("k").Publish("quiet", batch[0]).Commit(ctx))(f); other[0].Duplicate {
		t.Error("another store knows the key")
	}
	f.fails(client.ErrConflict, "last message")(c.TxOnce("if").ExpectLast("orders", 1).Publish("orders", body("a")).Commit(ctx))
	sure(c.TxOnce("if").ExpectLast("orders", 2).Publish("orders", body("b")).Commit(ctx))(f)

	seats, d := sure(c.Map(ctx, "seats", "seats"))(f), sure(s.Receive(ctx))(f)
	booked := sure(c.TxOnce("book").ExpectRevision(seats, "a", 0).Put(seats, "a", nil).Publish("orders", body("booked")).Ack(d).Commit(ctx))(f)
	if len(booked) != 2 || booked[1].ID != 4 {
		t.Fatalf("%+v", booked)
	}
	f.fails(client.ErrConflict, "publish key")(c.TxOnce("book").Put(seats, "a", nil).Publish("orders", body("booked")).Commit(ctx))
	version := sure(seats.Get(ctx, "a"))(f).Version()
	for _, want := range []bool{false, true} {
		tx := c.TxOnce("free").ExpectVersion(seats, "a", version).Delete(seats, "a")
		if sure(tx.Commit(ctx))(f); tx.Duplicate() != want {
			t.Errorf("Duplicate is not %v", want)
		}
		version.Lineage++ // the leader itself refuses that, unless it is a repeat
	}
	f.fails(client.ErrConflict, "another history")(c.TxOnce("new").ExpectVersion(seats, "a", version).Delete(seats, "a").Commit(ctx))

	sure(c.Admin().EnsureDurable(ctx, "quiet", "taken"))(f)
	sure(c.TxOnce("job").Publish("quiet", body("job")).Commit(ctx))(f)
	job := sure(c.Take(ctx, "quiet", "taken", client.TakeOptions{Wait: time.Minute}))(f)[0].Receipt()
	done := sure(c.TxOnce("done").Publish("orders", body("done")).AckReceipts(job).Commit(ctx))(f)
	f.repeats(done)(c.TxOnce("done").Publish("orders", body("done")).AckReceipts(job).Commit(ctx))

	sure(admin.New(c).SetReadOnly(ctx, "main", "orders", true))(f)
	f.fails(client.ErrReadOnly, "")(p.PublishOnce(ctx, "new", batch...))
	f.repeats(first)(p.PublishOnce(ctx, "k", batch...))

	invalid := f.fails(client.ErrInvalidArgument, "")
	invalid(p.PublishOnce(ctx, "", batch...))
	invalid(p.PublishOnce(ctx, "k"))
	invalid(c.TxOnce(strings.Repeat("k", client.MaxPublishKeyLen+1)).Publish("orders", batch...).Commit(ctx))
	sure(c.TxOnce(strings.Repeat("\xff", client.MaxPublishKeyLen)).Publish("quiet", batch...).Commit(ctx))(f)
	f.check(p.Close(ctx))
	f.fails(client.ErrClosed, "")(p.PublishOnce(ctx, "k", batch...))
}

// Callers share a publisher while its leader ends. Each key is stored once, and conflicts harm no other call.
func TestPublishKeysThroughAChangeOfLeader(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPublishKeysThroughAChangeOfLeader)
}

func testPublishKeysThroughAChangeOfLeader(t *testing.T) {
	f := &forking{t: t, ctx: txContext(t), servers: startServers(t, 3, perduretest.Realm(txRealm))}
	ctx, c := f.ctx, f.servers.Connect(t)
	p := sure(c.Publisher(ctx, "bills", client.WithWindow(client.MaxWindowBatches, client.DefaultWindowBytes)))(f)
	loose := sure(c.Publisher(ctx, "loose"))(f)
	sure(p.PublishOnce(ctx, "taken", body("first")))(f)
	confirmed := sure(loose.PublishOnce(ctx, "taken", body("first")))(f)
	leader := sure(admin.New(c).LeadCluster(ctx, "main", "main-2"))(f).Server

	const callers, keys = 8, 20
	var ids [callers][keys]message.ID
	var wait sync.WaitGroup
	halfway := make(chan struct{})
	for caller := range callers {
		wait.Go(func() {
			for i := range keys {
				if caller == 0 && i == keys/4 {
					close(halfway)
				}
				if _, err := p.PublishOnce(ctx, "taken", body("second")); !errors.Is(err, client.ErrConflict) {
					t.Errorf("other content: %v", err)
				}
				if r, err := p.PublishOnce(ctx, fmt.Sprint(i), body("%d", i)); err != nil {
					t.Error(err)
				} else {
					ids[caller][i] = r[0].ID
				}
			}
		})
	}
	<-halfway
	f.servers.Kill(leader)
	wait.Wait()
	for _, got := range ids {
		if got != ids[0] {
			t.Errorf("one caller has the ids %v, another %v", ids[0], got)
		}
	}
	if last := sure(p.Publish(ctx, body("last")))(f).ID; last != keys+2 {
		t.Errorf("%d keys have stored %d messages", keys+1, last-1)
	}
	f.repeats(confirmed)(loose.PublishOnce(ctx, "taken", body("first")))
}

func TestPublishKeysSurviveRestartMoveAndRestore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPublishKeysSurviveRestartMoveAndRestore)
}

func testPublishKeysSurviveRestartMoveAndRestore(t *testing.T) {
	f := newForking(t, 1, "sync", "{name: m1, server: s1}")
	publish := func(key string) ([]client.Receipt, error) { // as a program that starts anew
		return f.servers.Connect(t).TxOnce(key).Publish("orders", body("%s", key)).Commit(f.ctx)
	}
	saved := sure(publish("saved"))(f)
	file := f.save()
	later := sure(publish("later"))(f)
	f.servers.Kill("s1")
	f.servers.Restart("s1")
	f.repeats(later)(publish("later"))

	definition := string(sure(admin.New(f.c).GetRealm(f.ctx, 0))(f).Document)
	sure(admin.New(f.c).SuspendCluster(f.ctx, "main"))(f)
	f.servers.Apply(strings.Replace(definition, "{name: orders, retention", "{name: orders, durability: async, retention", 1))
	f.check(admin.New(f.c).ResumeCluster(f.ctx, "main"))
	f.repeats(later)(publish("later"))

	f = newForking(t, 1, "sync", "{name: m1, server: s1}")
	f.load(file)
	f.repeats(saved)(publish("saved"))
	if sure(publish("later"))(f)[0].Duplicate {
		t.Error("the restored store knows a key whose message it lacks")
	}
}

func TestCloseEndsTheSession(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCloseEndsTheSession)
}

func testCloseEndsTheSession(t *testing.T) {
	f := newForking(t, 1, "memory", "{name: m1, server: s1}")
	ctx := f.ctx
	// Close waits only a second for the server, so a session may end a little later.
	wantSessions := func(want int) {
		t.Helper()
		f.until(func() error {
			var manifest struct{ Sessions int }
			saved := sure(admin.New(f.c).SaveCluster(ctx, "main", admin.SaveRequest{Online: true, Out: func() (io.Writer, error) { return io.Discard, nil }}))(f)
			if f.check(json.Unmarshal(saved.Manifest, &manifest)); manifest.Sessions != want {
				return fmt.Errorf("%d sessions, want %d", manifest.Sessions, want)
			}
			return nil
		})
	}
	c := f.servers.Connect(t)
	p := sure(c.Publisher(ctx, "orders"))(f)
	sure(c.Publisher(ctx, "quiet"))(f)
	sure(c.Tx().Publish("orders", body("a")).Commit(ctx))(f)
	bound, named := sure(c.Publisher(ctx, "orders", client.WithSession(client.Session{})))(f), sure(c.Publisher(ctx, "orders"))(f)
	session := named.Session()
	s := sure(f.c.Subscribe(ctx, "quiet", client.Durable("service")))(f)
	replied := make(chan error, 1)
	go func() {
		d, err := s.Receive(ctx)
		if err == nil {
			_, err = d.Reply(ctx, body("answer"))
		}
		replied <- err
	}()
	sure(c.Request(ctx, "quiet", body("question")))(f)
	f.check(<-replied)
	wantSessions(6)
	unanswered := p.PublishAsync(ctx, body("b"))
	f.check(errors.Join(p.Close(ctx), bound.Close(ctx)))
	sure(unanswered.Wait(ctx))(f)
	wantSessions(5)
	f.check(c.Close(ctx))
	wantSessions(2)
	sure(f.c.Publisher(ctx, "orders", client.WithSession(session)))(f)
}
