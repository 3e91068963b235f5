//go:build integration

package tables

import (
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
)

// A query gets each change once, also after the leader was killed.
func TestQuery(t *testing.T) {
	r := newRig(t, 3, "kept")
	r.publish("b=x a=y a=x c=y")
	table := r.open("store", "a=x b=x c=y")
	expect := r.watch(table.Query(r.ctx, `{"v":"x"}`))
	expect("begin a=x b=x end")
	r.publish("c=z a=y =x c=x")
	expect("-a c=x")
	r.cluster.Kill(r.cluster.Leader())
	last := r.publish("c=x d=x")
	expect("c=x d=x")
	if row, found, err := table.Get("d"); !found || row.ID() != last {
		t.Errorf("row %v, %v", row.ID(), err)
	}
	r.fails(end(table.Query(r.ctx, "{")), client.ErrInvalidMatcher)
	r.check(r.c.Close(r.ctx))
	r.fails(end(table.Query(r.ctx, "")), client.ErrClosed)
	_, err := r.cluster.Connect(t).Admin().Durable(r.ctx, "kept", table.Status().Durable)
	r.fails(err, client.ErrNoSuchDurable)
}

// The rows follow the order of the store, whatever the durable delivers.
func TestUnusualDeliveries(t *testing.T) {
	r := newRig(t, 1, "kept")
	table := r.open("store", "")
	expect, durable := r.watch(table.Query(r.ctx, "")), table.Status().Durable
	expect("begin end")
	late := row("a=late")
	late.DeliverAfter = time.Hour
	r.send(late)
	p, err := r.c.Publisher(r.ctx, "kept", client.NonPersistent())
	r.check(err)
	_, err = p.Publish(r.ctx, row("a=unstored"))
	r.check(err)
	r.publish("a=1")
	expect("a=late a=1")
	_, err = r.c.Admin().RewindDurable(r.ctx, "kept", durable, client.FromEarliest())
	r.check(err)
	r.publish("a=2")
	expect("a=2")
	r.check(r.c.Admin().DeleteDurable(r.ctx, "kept", durable))
	r.publish("a=3")
	expect("a=3")

	r.endpoint = "work"
	r.publish("a=dead")
	s, err := r.c.Subscribe(r.ctx, "work", client.Durable("d"))
	r.check(err)
	d, err := s.Receive(r.ctx)
	r.check(err)
	r.check(d.Nack())
	expect("a=dead")
}

// A query that does not read holds up neither the table nor another query.
func TestSlowQuery(t *testing.T) {
	r := newRig(t, 1, "plain")
	table := r.open("store", "")
	remote := r.remote(r.serve(r.listen(), r.remote(r.serve(r.listen(), table))))
	slow, slowRemote, fast := r.watch(table.Query(r.ctx, "")), r.watch(remote.Query(r.ctx, "")), r.watch(remote.Query(r.ctx, ""))
	slow("begin end")
	slowRemote("begin end")
	fast("begin end")
	for range 20 {
		r.send(row("a=large").SetBytes("padding", make([]byte, 1<<20)))
		fast("a=large")
	}
	slow("begin a=large end")
}

// A front end moves a query, but not to a server with another table.
func TestFrontEnd(t *testing.T) {
	r := newRig(t, 1, "kept")
	a, other, b := r.open("store", ""), r.open("store", "", client.Key("v")), r.open("store", "")
	front := r.remote(r.serve(r.listen(), r.remote(r.serve(r.listen(), a), r.serve(r.listen(), other), r.serve(r.listen(), b))))
	expect := r.watch(front.Query(r.ctx, ""))
	expect("begin end")
	r.check(admin.New(r.c).PauseDurable(r.ctx, "kept", b.Status().Durable)) // so b lags
	r.publish("a=1")
	expect("a=1")
	r.check(a.Close(r.ctx))
	expect("begin a=1 end")
	r.check(b.Close(r.ctx))
	r.fails(end(front.Query(r.ctx, "")), client.ErrUnavailable, `key field "v", not "k"`)

	l := r.listen()
	loop := r.remote(r.serve(l, r.remote(l.Addr().String())))
	r.fails(end(loop.Query(r.ctx, "")), client.ErrUnavailable, "loop")
}

func TestLastValues(t *testing.T) {
	r := newRig(t, 3, "keyed")
	r.send(&message.Message{Key: "a", Body: []byte("1")})
	_, err := r.try(client.OfLastValues("latest"))
	r.fails(err, client.ErrInvalidArgument, `key field "", not "k"`)
	_, err = r.try(client.OfLastValues("missing"))
	r.fails(err, client.ErrNoSuchDurable)
	table := r.open("store", "a=1", client.Key(""), client.OfLastValues("latest"))
	r.send(&message.Message{Key: "b", Body: []byte("2")})
	r.cluster.Kill(r.cluster.Leader())
	m, err := r.c.Map(r.ctx, "keyed", "latest")
	r.check(err)
	r.check(m.Delete(r.ctx, "a"))
	r.check(table.Wait(r.ctx, r.send(&message.Message{Key: "c", Body: []byte("3")})))
	r.watch(table.Query(r.ctx, ""))("begin b=2 c=3 end")
}

func TestDeletedKey(t *testing.T) {
	r := newRig(t, 1, "keyed")
	r.send(&message.Message{Key: "a", Body: []byte("1")})
	expect := r.watch(r.open("store", "a=1", client.Key(""), client.OfLastValues("latest")).Query(r.ctx, ""))
	expect("begin a=1 end")
	m, err := r.c.Map(r.ctx, "keyed", "latest")
	r.check(err)
	r.check(m.Delete(r.ctx, "a"))
	expect("-a")
}
