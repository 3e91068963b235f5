//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
)

// team is three servers for tests of groups, locks and standbys.
type team struct {
	*perduretest.Cluster
	t   *testing.T
	ctx context.Context
	c   *client.Client
}

func startTeam(t *testing.T) *team {
	servers := startServers(t, 3, perduretest.Realm(`realm: test
clusters:
  - name: main
    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]
    stores:
      - name: flights
        durables:
          - {name: audit, type: standard}
          - {name: any, type: shared, prefetch: 2}
          - {name: group, type: shared, prefetch: 2, redelivery: group}
          - {name: lease, type: shared, prefetch: 2, redelivery: lease, group_lease: 200ms}
      - {name: seats, durables: [{name: table, type: map}]}
      - {name: other, durability: async}
endpoints: [{name: flights, store: flights}, {name: seats, store: seats}, {name: other, store: other}]
`))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return &team{servers, t, ctx, servers.Connect(t)}
}

func (x *team) want(err, want error) {
	x.t.Helper()
	if !errors.Is(err, want) {
		x.t.Fatalf("the error is %v, want %v", err, want)
	}
}

func (x *team) join(group string, opts ...client.GroupOption) *client.Group {
	x.t.Helper()
	g, err := x.c.Group(x.ctx, "flights", group, opts...)
	x.want(err, nil)
	return g
}

// sees waits until a client sees the connected members with these descriptors, in this order.
func (x *team) sees(g *client.Group, want string) (state client.GroupState) {
	x.t.Helper()
	for next, err := range g.Changes(x.ctx) {
		if err != nil {
			break
		}
		got := ""
		for _, m := range next.Members {
			if m.Connected {
				got += m.Descriptor
			}
		}
		if state = next; got == want && state.Connected {
			return state
		}
	}
	x.t.Fatalf("the group is %+v, want %s", state, want)
	return state
}

func (x *team) publish(bodies ...string) {
	x.t.Helper()
	tx := x.c.Tx()
	for _, body := range bodies {
		tx.Publish("flights", text(body))
	}
	_, err := tx.Commit(x.ctx)
	x.want(err, nil)
}

// gets receives messages with these bodies, and returns the last one.
func (x *team) gets(s *client.Subscription, bodies ...string) (d client.Delivery) {
	x.t.Helper()
	for _, body := range bodies {
		if d = receive(x.t, s); string(d.Body()) != body {
			x.t.Fatalf("durable %s delivers %q, want %q", s.Durable(), d.Body(), body)
		}
	}
	return d
}

func (x *team) writes(f client.Fence, want error) {
	x.t.Helper()
	_, err := x.c.Tx().Publish("seats", text("")).Fenced(f).Commit(x.ctx)
	x.want(err, want)
}

func TestGroup(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testGroup)
}

func testGroup(t *testing.T) {
	x := startTeam(t)
	observer := x.join("M1", client.Observer())
	a, b := x.join("M1", client.Descriptor("a")), x.join("M1", client.Descriptor("b"))
	first := x.sees(a, "ab")
	if second := x.sees(b, "ab"); !first.Active() || second.Ordinal != 2 || x.sees(observer, "ab").Ordinal != 0 {
		t.Fatalf("the members are %+v and %+v", first, second)
	}
	x.writes(b.State().Fence, client.ErrFenced)

	x.Kill(x.Leader())
	x.writes(first.Fence, nil)
	heavy := x.join("M1", client.Descriptor("c"), client.Weight(5))
	x.sees(observer, "cab")
	x.writes(first.Fence, client.ErrFenced)

	x.want(errors.Join(heavy.Leave(x.ctx), a.Leave(x.ctx)), nil)
	fence, err := b.AwaitActive(x.ctx)
	if err != nil || fence.Token <= first.Fence.Token || a.State().Connected {
		t.Fatalf("the last member has %+v after %+v: %v", fence, first.Fence, err)
	}
	x.writes(fence, nil)

	_, err = x.c.Group(x.ctx, "flights", "M1", client.Sticky())
	x.want(err, client.ErrConflict)
	for _, wrong := range []client.GroupOption{client.Lease(time.Millisecond), client.Descriptor(strings.Repeat("x", 1025)), client.Descriptor("\xff")} {
		_, err = x.c.Group(x.ctx, "flights", "M1", wrong)
		x.want(err, client.ErrInvalidArgument)
	}
	_, err = x.c.Subscribe(x.ctx, "other", client.Durable("d"), client.InGroup(b))
	x.want(err, client.ErrInvalidArgument)
}

// Clients that hear no leader give their places up. A member joins again later.
func TestLeaseEndsWithoutServers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLeaseEndsWithoutServers)
}

func testLeaseEndsWithoutServers(t *testing.T) {
	x := startTeam(t)
	g := x.join("M1", client.Descriptor("a"), client.Lease(time.Second))
	l, err := x.c.Lock(x.ctx, "flights", "L", client.Lease(time.Second))
	x.want(err, nil)
	x.Partition("s1")
	x.Partition("s2")
	<-l.Done()
	x.want(l.Err(), client.ErrFenced)
	for state, err := range g.Changes(x.ctx) {
		if x.want(err, nil); !state.Connected && !state.Active() {
			break
		}
	}
	x.Heal()
	x.sees(g, "a")
	_, err = x.c.Lock(x.ctx, "flights", "L")
	x.want(err, nil)
	x.writes(l.Fence(), client.ErrFenced)
}

func TestLock(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLock)
}

func testLock(t *testing.T) {
	x := startTeam(t)
	lost := make(chan client.Event, 1)
	c := x.Connect(t, client.WithName("first"), client.OnEvent(func(e client.Event) {
		if e.Name == client.EventLockLost {
			lost <- e
		}
	}))
	first, err := c.Lock(x.ctx, "flights", "L")
	x.want(err, nil)
	_, err = x.c.Lock(x.ctx, "seats", "L", client.IfFree()) // another endpoint of the same cluster
	x.want(err, client.ErrConflict)
	short, cancel := context.WithTimeout(x.ctx, 50*time.Millisecond)
	defer cancel()
	_, err = x.c.Lock(short, "flights", "L")
	x.want(err, context.DeadlineExceeded)

	p, err := c.Publisher(x.ctx, "flights")
	x.want(err, nil)
	m, err := c.Map(x.ctx, "seats", "table")
	x.want(err, nil)
	writes := func(want error) {
		t.Helper()
		_, err := p.PublishFenced(x.ctx, first.Fence(), text("a"), text("b"))
		x.want(err, want)
		x.want(m.Fenced(first.Fence()).Delete(x.ctx, "1A"), want)
		_, err = m.Fenced(first.Fence()).Put(x.ctx, "1A", fmt.Append(nil, want))
		x.want(err, want)
	}
	writes(nil)
	x.Kill(x.Leader())
	for back := false; !back; { // until the holder has reached the new leader
		list, err := x.c.Admin().Locks(x.ctx, "flights")
		if err != nil || len(list) != 1 || list[0].Token != first.Token() || list[0].Members[0].Client != "first" {
			t.Fatalf("the locks are %+v: %v", list, err)
		}
		back = list[0].Members[0].Connected
	}
	writes(nil)

	thief, err := x.c.Lock(x.ctx, "flights", "L", client.Steal())
	x.want(err, nil)
	writes(client.ErrFenced)
	if e := <-lost; e.Reason != client.ReasonLockStolen || e.Lock != "L" || thief.Token() <= first.Token() {
		t.Errorf("the event is %+v; token %d follows %d", e, thief.Token(), first.Token())
	}
	if e, err := m.Get(x.ctx, "1A"); err != nil || string(e.Value) != "<nil>" {
		t.Errorf("the key has %q: %v", e.Value, err)
	}
	x.want(first.Return(x.ctx), client.ErrFenced)
	x.want(thief.Return(x.ctx), nil)
	_, err = c.Lock(x.ctx, "flights", "L")
	x.want(err, nil)
	x.writes(thief.Fence(), client.ErrFenced)
}

func TestStandby(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStandby)
}

func testStandby(t *testing.T) {
	x := startTeam(t)
	audit := func(opts ...client.SubscribeOption) *client.Subscription {
		return subscribe(t, x.Connect(t), append(opts, client.Durable("audit"))...)
	}
	active := audit()
	x.publish("1")
	x.gets(active, "1")
	early, late, heavy := audit(client.Standby()), audit(client.Standby()), audit(client.Standby(), client.Weight(1))
	if !active.Active() || early.Active() {
		t.Fatal("a standby has taken over")
	}
	x.want(active.Close(x.ctx), nil)
	x.publish("2")
	x.gets(heavy, "1", "2")
	x.want(heavy.Close(x.ctx), nil)
	x.gets(early, "1", "2")

	x.Kill(x.Leader()) // the active subscriber keeps the durable, and its messages
	x.publish("3")
	x.gets(early, "3")
	x.want(late.Close(x.ctx), nil)

	plain := audit() // it takes over, and the other one waits again
	x.publish("4")
	x.gets(plain, "1", "2", "3", "4")
	x.want(plain.Close(x.ctx), nil)
	x.gets(early, "4") // its program still has the others

	_, err := x.c.Subscribe(x.ctx, "flights", client.Durable("any"), client.Standby())
	x.want(err, client.ErrKindMismatch)
}

// A deposed member can neither acknowledge nor commit. Its successor gets its work.
func TestDeposedMemberCannotAct(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDeposedMemberCannotAct)
}

func testDeposedMemberCannotAct(t *testing.T) {
	x := startTeam(t)
	old := subscribe(t, x.c, client.Durable("group"), client.InGroup(x.join("M1")))
	x.publish("1")
	d := x.gets(old, "1")
	g := x.join("M1", client.Weight(1))
	_, err := x.c.Tx().Publish("seats", text("")).Ack(d).Commit(x.ctx)
	x.want(err, client.ErrFenced)
	x.want(d.AckSync(x.ctx), client.ErrNotOwner)
	next := subscribe(t, x.c, client.Durable("group"), client.InGroup(g))
	x.gets(next, "1")

	x.want(g.Leave(x.ctx), nil)
	_, err = next.Receive(x.ctx)
	x.want(err, client.ErrClosed)
	_, err = x.c.Tx().Publish("seats", text("")).Ack(x.gets(old, "1")).Commit(x.ctx)
	x.want(err, nil)
}

func TestRedeliveryOfGroups(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRedeliveryOfGroups)
}

func testRedeliveryOfGroups(t *testing.T) {
	x := startTeam(t)
	work := func(g *client.Group, durable string) *client.Subscription {
		return subscribe(t, x.c, client.Durable(durable), client.InGroup(g), client.Prefetch(10))
	}
	x.publish("1", "2", "3")
	m1, m2 := x.join("M1"), x.join("M2")
	for _, durable := range []string{"any", "group", "lease"} {
		s := work(m1, durable)
		x.gets(s, "1", "2") // 3 is only prefetched
		x.want(s.Close(x.ctx), nil)
	}
	_, err := x.c.Admin().ReleaseGroup(x.ctx, "flights", "M1")
	x.want(err, client.ErrConflict)
	x.want(m1.Leave(x.ctx), nil)
	x.gets(work(m2, "any"), "1", "2", "3")
	for s, n := work(m2, "lease"), 0; n < 3; n++ {
		x.want(receive(t, s).AckSync(x.ctx), nil)
	}

	for _, server := range []string{"s1", "s2", "s3"} {
		x.Kill(server)
	}
	for _, server := range []string{"s1", "s2", "s3"} {
		x.Restart(server)
	}
	other := work(m2, "group")
	x.publish("4")
	x.gets(other, "3", "4")
	list, err := x.c.Admin().Groups(x.ctx, "flights")
	if err != nil || len(list) != 2 || len(list[0].Members) > 0 || !slices.Equal(list[0].Work, []client.GroupWork{{Store: "flights", Durable: "group", Messages: 2}}) {
		t.Fatalf("the groups are %+v: %v", list, err)
	}

	m1 = x.join("M1")
	s := work(m1, "group")
	x.want(errors.Join(x.gets(s, "1").AckSync(x.ctx), s.Close(x.ctx), m1.Leave(x.ctx)), nil)
	if n, err := x.c.Admin().ReleaseGroup(x.ctx, "flights", "M1"); n != 1 || err != nil {
		t.Fatalf("%d messages are released: %v", n, err)
	}
	x.gets(other, "2")
}

// An operator disconnects the holder of a lock. The holder learns that from the leader, not from its lease.
func TestDisconnectedHolder(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDisconnectedHolder)
}

func testDisconnectedHolder(t *testing.T) {
	x := startTeam(t)
	l, err := x.Connect(t).Lock(x.ctx, "flights", "L")
	x.want(err, nil)
	list, err := x.c.Admin().Locks(x.ctx, "flights")
	x.want(err, nil)
	_, err = admin.New(x.c).DisconnectClient(x.ctx, list[0].Members[0].ClientID, time.Minute)
	x.want(err, nil)
	<-l.Done()
	x.want(l.Err(), client.ErrDisconnected)
}
