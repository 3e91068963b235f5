//go:build integration

package dataapi

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/meter"
)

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
	works := usage{kind: meter.Works, store: "orders"}
	first := must(p.get(user(0), 10*time.Second, works))
	if again := must(p.get(user(0), 19*time.Second, works)); again != first {
		t.Error("requests of one login do not share their client")
	}
	p.put(first, works)
	for i := 1; i < maxClients; i++ { // these have a request each, and no connection
		s, _, _ := p.find(clientKey{login: user(i).Login()}, user(i).Name, works)
		s.err = net.ErrClosed
		close(s.ready)
	}
	p.sweep()
	p.sweep()
	if _, err := p.get(user(maxClients), time.Second, works); err == nil {
		t.Error("the server has too many clients")
	}
	for _, other := range []usage{{kind: meter.Settles, store: "orders"}, {kind: meter.Works, store: "bills"}} {
		p.put(must(p.get(user(maxClients), time.Second, other)), other)
	}
	p.put(first, works)
	if _, err := p.get(user(1), time.Second, usage{kind: meter.Settles, store: "orders"}); err != nil {
		t.Error(err)
	}
	p.put(must(p.get(user(maxClients), time.Second, works)), works)
	p.sweep()
	if p.sweep(); len(p.mu.open) != maxClients {
		t.Errorf("%d clients after two sweeps", len(p.mu.open))
	}
}
