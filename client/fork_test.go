//go:build integration

package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testwait"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// forking is a cluster that loses confirmed messages, and a client that reports them.
type forking struct {
	t       *testing.T
	ctx     context.Context
	servers *perduretest.Cluster
	c       *client.Client
	losses  chan client.Event
}

func newForking(t *testing.T, servers int, durability, services string) *forking {
	f := &forking{t: t, losses: make(chan client.Event, 16)}
	f.servers = startServers(t, servers, perduretest.Realm(fmt.Sprintf(`realm: shop
clusters:
  - name: main
    durability: %s
    suspend_grace: 50ms
    services: [%s]
    stores:
      - {name: orders, retention: {time: 1h}}
      - {name: quiet}
      - {name: seats}
      - {name: rooms}
endpoints:
  - {name: rooms, store: rooms, templates: [ftl.map.template]}
  - {name: orders, store: orders, templates: [ftl.standard.template]}
  - {name: quiet, store: quiet, templates: [ftl.standard.template]}
  - {name: seats, store: seats, templates: [ftl.map.template]}
`, durability, services)))
	var cancel context.CancelFunc
	f.ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	f.c = f.servers.Connect(t, client.WithRetry(client.RetryForever), client.OnEvent(func(e client.Event) {
		if e.Name == client.EventDataLoss || e.Name == client.EventSendLoss {
			f.losses <- e
		}
	}))
	return f
}

func (f *forking) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// sure returns the result of a call that must not fail: sure(call())(f).
func sure[T any](v T, err error) func(*forking) T {
	return func(f *forking) T {
		f.t.Helper()
		f.check(err)
		return v
	}
}

// publish publishes n messages with keys of their own, and returns the id of the last one.
func (f *forking) publish(p *client.Publisher, prefix string, n int) (last message.ID) {
	f.t.Helper()
	for i := range n {
		last = sure(p.Publish(f.ctx, &message.Message{Key: prefix + strconv.Itoa(i)}))(f).ID
	}
	return last
}

// until calls a function until it succeeds.
func (f *forking) until(try func() error) {
	f.t.Helper()
	poll := testwait.Poll{Limit: time.Hour, Every: 10 * time.Millisecond}
	if err := poll.For(f.ctx, func(context.Context) error { return try() }); err != nil {
		f.t.Fatal(err)
	}
}

// lost returns the next n reports of losses, by their first id.
func (f *forking) lost(n int) map[message.ID]client.Event {
	f.t.Helper()
	all := map[message.ID]client.Event{}
	for range n {
		select {
		case e := <-f.losses:
			if all[e.FirstLost] = e; e.Reason != client.ReasonFormedAgain {
				f.t.Fatalf("event %+v", e)
			}
		case <-f.ctx.Done():
			f.t.Fatalf("only these losses were reported: %+v", all)
		}
	}
	return all
}

// mirror is a watcher with its copy of a map.
type mirror struct {
	f    *forking
	next func() (client.Delivery, error, bool)
	keys map[string]string
	anew int // snapshots that it has not asked for
}

func (f *forking) mirror(m *client.Map, keys map[string]string, opts ...client.WatchOption) *mirror {
	next, stop := iter.Pull2(m.Watch(f.ctx, opts...))
	f.t.Cleanup(stop)
	return &mirror{f: f, next: next, keys: keys}
}

// reach watches until the copy has exactly these keys.
func (w *mirror) reach(want map[string]string) {
	w.f.t.Helper()
	for !maps.Equal(w.keys, want) {
		d, err, _ := w.next()
		if err != nil {
			w.f.t.Fatalf("the copy is %v, want %v: %v", w.keys, want, err)
		}
		if d.NewSnapshot() {
			w.anew++
			clear(w.keys)
		}
		switch {
		case d.EndOfSnapshot():
		case d.Deleted():
			delete(w.keys, d.Key())
		default:
			w.keys[d.Key()] = string(d.Body())
		}
	}
}

// An operator forms a cluster again from a service that lacks 100 confirmed messages.
func TestClientsContinueThroughAFork(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testClientsContinueThroughAFork)
}

func testClientsContinueThroughAFork(t *testing.T) {
	f := newForking(t, 5, "memory", "{name: m3, server: s3}, {name: m4, server: s4}, {name: m5, server: s5}")
	ctx, c := f.ctx, f.c
	p, quiet := sure(c.Publisher(ctx, "orders"))(f), sure(c.Publisher(ctx, "quiet"))(f)
	before, past := sure(c.Table(ctx, "quiet"))(f), sure(c.Table(ctx, "orders"))(f)
	seats := sure(c.Map(ctx, "seats", "seats"))(f)
	watcher := f.mirror(seats, map[string]string{})
	kept := sure(seats.Put(ctx, "a", []byte("kept")))(f)
	f.check(before.Wait(ctx, f.publish(quiet, "kept", 5))) // the store does not retain them
	f.publish(p, "kept", 20)
	session := p.Session().ID
	rooms := sure(c.Map(ctx, "rooms", "rooms"))(f) // it loses nothing
	resumed := f.mirror(rooms, map[string]string{}, client.AfterRevision(sure(rooms.Put(ctx, "1", nil))(f)))
	sure(rooms.Put(ctx, "2", nil))(f)
	resumed.reach(map[string]string{"2": ""})
	f.until(func() error {
		_, err := admin.New(c).LeadCluster(ctx, "main", "m4")
		return err
	})
	f.until(func() error {
		services := sure(c.Admin().Status(ctx))(f).Clusters[0].Services
		if services[0].Applied == 0 || services[0].Applied < max(services[1].Applied, services[2].Applied) {
			return fmt.Errorf("services %+v", services)
		}
		return nil
	})

	f.servers.Partition("s3")
	late := sure(c.Publisher(ctx, "orders"))(f) // its session is lost, too
	f.publish(p, "lost", 40)
	f.publish(late, "late", 7)
	f.check(past.Wait(ctx, f.publish(p, "lost too", 60)))
	lost := sure(seats.Put(ctx, "a", []byte("lost")))(f)
	sure(seats.Put(ctx, "b", []byte("lost")))(f)
	watcher.reach(map[string]string{"a": "lost", "b": "lost"})
	f.servers.Kill("s5")
	unconfirmed := []client.Future{p.PublishAsync(ctx, &message.Message{Key: "sent"}), late.PublishAsync(ctx, &message.Message{Key: "sent late"})}
	f.servers.Kill("s4")
	f.servers.Heal()
	f.servers.Restart("s4") // without its messages
	f.until(func() error {
		_, err := admin.New(c).ForceQuorum(ctx, "main", []string{"m5"}, true)
		return err
	})

	var last message.ID
	for _, future := range unconfirmed {
		r := sure(future.Wait(ctx))(f)
		if last = max(last, r.ID); r.ID.Epoch() == 0 {
			t.Errorf("a new message has the id %v", r.ID)
		}
	}
	if _, err := seats.PutIf(ctx, "a", nil, lost); !errors.Is(err, client.ErrConflict) {
		t.Errorf("a lost revision: %v", err)
	}
	sure(seats.PutIf(ctx, "a", []byte("new"), kept))(f)
	events := f.lost(3)
	if e := events[21]; e.Lost != 100 || e.LastLost != 127 || p.Session().ID != session {
		t.Errorf("the publisher reports %+v", e)
	}
	if e := events[61]; e.Lost != 7 || e.LastLost != 67 {
		t.Errorf("the publisher without a session reports %+v", e)
	}
	if e := events[0]; e.Lost != 2 || e.Endpoint != "seats" {
		t.Errorf("the map reports %+v", e)
	}
	f.check(before.Wait(ctx, f.publish(quiet, "new", 1)))
	f.check(past.Wait(ctx, last))
	if a, b := before.Status(), past.Status(); a.Rows != 6 || b.Rows != 22 || a.Gaps+b.Gaps > 0 {
		t.Errorf("the table before the fork is %+v, the one past it %+v", a, b)
	}
	watcher.reach(map[string]string{"a": "new"})
	sure(rooms.Put(ctx, "3", nil))(f)
	resumed.reach(map[string]string{"2": "", "3": ""})
	f.mirror(seats, map[string]string{"a": "lost", "b": "lost"}, client.AfterRevision(lost+1)).reach(map[string]string{"a": "new"})
	if len(f.losses) > 0 {
		t.Errorf("one more loss: %+v", <-f.losses)
	}
}

func (f *forking) save() []byte {
	var file bytes.Buffer
	sure(admin.New(f.c).SaveCluster(f.ctx, "main", admin.SaveRequest{Online: true, Out: func() (io.Writer, error) { return &file, nil }}))(f)
	return file.Bytes()
}

func (f *forking) load(file []byte) {
	f.t.Helper()
	sure(admin.New(f.c).LoadCluster(f.ctx, "main", admin.LoadRequest{Open: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(file)), nil }}))(f)
	f.check(admin.New(f.c).ResumeCluster(f.ctx, "main"))
}

// A cluster in memory loses everything, so only the realm knows which epochs it has used.
func TestIDsRiseWithoutSurvivors(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testIDsRiseWithoutSurvivors)
}

func testIDsRiseWithoutSurvivors(t *testing.T) {
	restart := func(f *forking) {
		f.servers.Kill("s1")
		f.servers.Restart("s1")
	}
	f := newForking(t, 1, "memory", "{name: m1, server: s1}")
	p := sure(f.c.Publisher(f.ctx, "orders"))(f)
	seats := sure(f.c.Map(f.ctx, "seats", "seats"))(f)
	watcher := f.mirror(seats, map[string]string{})
	last := f.publish(p, "first", 3)
	sure(seats.Put(f.ctx, "first", nil))(f)
	watcher.reach(map[string]string{"first": ""})
	for _, key := range []string{"second", "third"} {
		restart(f)
		id := f.publish(p, key, 3)
		sure(seats.Put(f.ctx, key, nil))(f) // the cluster has lost the durable
		watcher.reach(map[string]string{key: ""})
		if events := f.lost(2); id.Epoch() <= last.Epoch() || events[last-2].Lost != 3 || events[0].Lost != 1 {
			t.Fatalf("message %v follows %v; losses %+v", id, last, events)
		}
		last = id
	}
	file := f.save()

	// Another realm restores the high epoch, and loses it. Its empty cluster takes the file again.
	f = newForking(t, 1, "memory", "{name: m1, server: s1}")
	for round := range 2 {
		f.load(file)
		p := sure(f.c.Publisher(f.ctx, "orders"))(f)
		id := f.publish(p, "restored", 1)
		if id <= last {
			t.Fatalf("round %d: message %v follows %v", round, id, last)
		}
		last = id
		f.check(p.Close(f.ctx))
		restart(f)
		f.check(sure(f.c.Publisher(f.ctx, "quiet"))(f).Close(f.ctx)) // the cluster has its stores
	}
	if id := f.publish(sure(f.c.Publisher(f.ctx, "orders"))(f), "empty", 1); id <= last {
		t.Errorf("message %v follows %v", id, last)
	}
}

// A store takes its forks, its floor and the tokens of its locks to other storage classes.
func TestForksOutliveAMove(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testForksOutliveAMove)
}

func testForksOutliveAMove(t *testing.T) {
	f := newForking(t, 1, "memory", "{name: m1, server: s1}")
	var last message.ID
	var token uint64
	use := func(what string) {
		t.Helper()
		p := sure(f.c.Publisher(f.ctx, "orders"))(f)
		id := f.publish(p, what, 1)
		lock := sure(f.c.Lock(f.ctx, "orders", "lock"))(f)
		table := sure(f.c.Table(f.ctx, "orders"))(f) // it reads the store from its first id
		if id <= last || lock.Token() <= token || table.Status().Gaps > 0 {
			t.Fatalf("%s: id %v follows %v, token %d follows %d, table %+v", what, id, last, lock.Token(), token, table.Status())
		}
		last, token = id, lock.Token()
		f.check(errors.Join(p.Close(f.ctx), lock.Return(f.ctx), table.Close(f.ctx)))
	}
	definition := string(sure(admin.New(f.c).GetRealm(f.ctx, 0))(f).Document)
	move := func(class string) {
		t.Helper()
		sure(admin.New(f.c).SuspendCluster(f.ctx, "main"))(f)
		f.servers.Apply(strings.Replace(definition, "{name: orders, retention", "{name: orders, durability: "+class+", retention", 1))
		f.check(admin.New(f.c).ResumeCluster(f.ctx, "main"))
	}
	restart := func() {
		f.servers.Kill("s1")
		f.servers.Restart("s1")
	}
	restart()
	use("forked")
	move("sync")
	use("moved")
	restart()
	use("restarted")
	move("memory")
	use("moved back")
	restart()
	use("forked again")
}

// A restored store gives no revision that the lost servers have given.
func TestRevisionsFromBeforeARestore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRevisionsFromBeforeARestore)
}

func testRevisionsFromBeforeARestore(t *testing.T) {
	f := newForking(t, 1, "sync", "{name: m1, server: s1}")
	seats := sure(f.c.Map(f.ctx, "seats", "seats"))(f)
	saved := sure(seats.Put(f.ctx, "a", []byte("saved")))(f)
	file := f.save()
	sure(seats.Put(f.ctx, "b", []byte("lost")))(f)
	old := sure(seats.Get(f.ctx, "b"))(f).Version()
	if again, err := client.ParseVersion(old.String()); again != old {
		t.Fatalf("%v is read as %v: %v", old, again, err)
	}

	f = newForking(t, 1, "sync", "{name: m1, server: s1}")
	f.load(file)
	ctx := f.ctx
	seats = sure(f.c.Map(ctx, "seats", "seats"))(f)
	stale := func() map[string]string { return map[string]string{"a": "saved", "b": "lost"} }
	f.mirror(seats, stale(), client.AfterRevision(old.Revision)).reach(map[string]string{"a": "saved"})
	if id := sure(seats.Put(ctx, "b", []byte("new")))(f); id.Epoch() == old.Revision.Epoch() {
		t.Fatalf("the restored store continues with %v, and the lost one had %v", id, old.Revision)
	}
	if _, err := seats.PutIf(ctx, "b", nil, old.Revision); !errors.Is(err, client.ErrConflict) {
		t.Errorf("put with a bare revision: %v", err)
	}
	want := map[string]string{"a": "saved", "b": "new"}
	f.mirror(seats, stale(), client.AfterRevision(old.Revision)).reach(want)
	f.mirror(seats, map[string]string{"a": "saved"}, client.AfterRevision(saved)).reach(want)

	if _, err := seats.PutIfVersion(ctx, "b", nil, old); !errors.Is(err, client.ErrConflict) {
		t.Errorf("put: %v", err)
	}
	if err := seats.DeleteIfVersion(ctx, "b", old); !errors.Is(err, client.ErrConflict) {
		t.Errorf("delete: %v", err)
	}
	if _, err := f.c.Tx().ExpectVersion(seats, "b", old).Delete(seats, "a").Commit(ctx); !errors.Is(err, client.ErrConflict) {
		t.Errorf("transaction: %v", err)
	}
	sure(f.c.Tx().ExpectRevision(seats, "a", saved).ExpectVersion(seats, "a", sure(seats.Get(ctx, "a"))(f).Version()).Commit(ctx))(f)
	if _, err, _ := f.mirror(seats, nil, client.AfterVersion(old)).next(); !errors.Is(err, client.ErrEpochChanged) {
		t.Errorf("watch: %v", err)
	}
	own := sure(seats.Get(ctx, "b"))(f).Version()
	next := sure(seats.PutIfVersion(ctx, "b", []byte("newer"), own))(f)
	if d, err, _ := f.mirror(seats, nil, client.AfterVersion(own)).next(); err != nil || d.NewSnapshot() || d.Version() != next {
		t.Errorf("after %v comes %v, want %v: %v", own, d.Version(), next, err)
	}
	f.check(seats.DeleteIfVersion(ctx, "b", next))
}

// A program that numbers its batches continues in a restored store.
func TestSessionOutlastsARestore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		f := newForking(t, 1, "sync", "{name: m1, server: s1}")
		batch := []*message.Message{{Body: []byte("one")}}
		p := sure(f.c.Publisher(f.ctx, "seats", client.WithSession(client.Session{})))(f)
		sure(p.PublishBatch(f.ctx, batch))(f)
		session := p.Session()
		f.check(p.Close(f.ctx))
		file := f.save()

		f = newForking(t, 1, "sync", "{name: m1, server: s1}")
		f.load(file)
		p = sure(f.c.Publisher(f.ctx, "seats", client.WithSession(session)))(f)
		if got := p.Session(); got.ID != session.ID || got.Last != 1 {
			t.Errorf("the session %+v continues as %+v", session, got)
		}
		sure(p.PublishBatch(f.ctx, batch))(f)
		f.check(p.Close(f.ctx))
	})
}

// The only survivor is a leader that was cut off. It has messages that it never confirmed, and the next leader
// has confirmed their ids for other messages.
func TestForkFromALeaderThatWasCutOff(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testForkFromALeaderThatWasCutOff)
}

func testForkFromALeaderThatWasCutOff(t *testing.T) {
	f := newForking(t, 5, "memory", "{name: m3, server: s3}, {name: m4, server: s4}, {name: m5, server: s5}")
	ctx, c := f.ctx, f.c
	f.until(func() error {
		_, err := admin.New(c).LeadCluster(ctx, "main", "m3")
		return err
	})
	p := sure(c.Publisher(ctx, "orders"))(f)
	last := f.publish(p, "kept", 2)
	other := f.servers.Connect(t)
	stranded := sure(other.Publisher(ctx, "orders"))(f)
	entries := func() uint64 { return sure(c.Admin().Status(ctx))(f).Clusters[0].Services[0].LastIndex }
	before := entries()
	f.servers.Partition("s3")
	stranded.PublishAsync(ctx, &message.Message{Key: "never confirmed"})
	f.until(func() error {
		if entries() == before {
			return errors.New("the old leader does not have the message")
		}
		return nil
	})
	gone, cancel := context.WithCancel(ctx)
	cancel()
	_ = other.Close(gone) // it gives the message up
	confirmed := map[message.ID]string{}
	for _, key := range []string{"lost", "lost too"} {
		confirmed[sure(p.Publish(ctx, &message.Message{Key: key}))(f).ID] = key
	}
	f.servers.Kill("s5")
	f.servers.Kill("s4")
	f.servers.Heal()
	f.servers.Restart("s4") // without its messages
	f.until(func() error {
		_, err := admin.New(c).ForceQuorum(ctx, "main", []string{"m5"}, true)
		return err
	})
	end := f.publish(p, "new", 1)
	if e := f.lost(1); len(e) != 1 {
		t.Errorf("losses %+v", e)
	}
	table := sure(c.Table(ctx, "orders"))(f)
	f.check(table.Wait(ctx, end))
	for key, old := range map[string]bool{"kept1": true, "never confirmed": false} {
		row, found, err := table.Get(key)
		if f.check(err); old && (!found || row.ID() != last) || found && confirmed[row.ID()] != "" {
			t.Errorf("message %q has the id %v; the lost ones had %v", key, row.ID(), confirmed)
		}
	}
}
