package dataapi

import (
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
)

func TestRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, ctx := newRoom(10, 5), t.Context()
		if !r.take(ctx, "ada", 5, 0) || r.take(ctx, "ada", 1, time.Second) || !r.take(ctx, "", 5, 0) || r.take(ctx, "bob", 1, 0) {
			t.Fatal("the room does not keep its limits")
		}
		time.AfterFunc(time.Millisecond, func() { r.give("ada", 5) })
		if !r.take(ctx, "bob", 5, time.Second) || len(r.mu.ofUser) != 2 {
			t.Errorf("a request does not get the room that another one has left: %v", r.mu.ofUser)
		}
	})
}

func TestUnusedClientsMakeRoom(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUnusedClientsMakeRoom)
}

func testUnusedClientsMakeRoom(t *testing.T) {
	n, _ := single(t)
	p := n.api.clients
	user := func(i int) access.Principal {
		return access.Principal{Subject: realm.Subject{Name: fmt.Sprint("u", i)}}
	}
	first := must(p.get(user(0), 10*time.Second))
	if again := must(p.get(user(0), 19*time.Second)); again != first {
		t.Error("requests of one login do not share their client")
	}
	p.put(first)
	for i := 1; i < maxClients; i++ { // these have a request each, and no connection
		s, _, _ := p.find(clientKey{login: user(i).Login()})
		s.err = net.ErrClosed
		close(s.ready)
	}
	p.sweep()
	p.sweep()
	if _, err := p.get(user(maxClients), time.Second); err == nil {
		t.Error("the server has too many clients")
	}
	p.put(first)
	last := must(p.get(user(maxClients), time.Second))
	p.put(last)
	p.sweep()
	if p.sweep(); len(p.mu.open) != maxClients-1 {
		t.Errorf("%d clients after two sweeps", len(p.mu.open))
	}
}
