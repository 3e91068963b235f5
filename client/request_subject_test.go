package client_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
)

func TestRequestFollowsItsSubject(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRequestFollowsItsSubject)
}

func testRequestFollowsItsSubject(t *testing.T) {
	at := func(endpoint string) string {
		return strings.Replace(requestRealm, "{name: "+endpoint+", store:", "{name: "+endpoint+", subjects: [ask.>], store:", 1)
	}
	r := &requestRig{Cluster: startServers(t, 3, perduretest.Realm(at("pizzas"))), t: t, ctx: txContext(t)}
	c := r.Connect(t)
	r.mirror(must[*client.Subscription](t)(r.Connect(t).Subscribe(r.ctx, "kitchen")))
	if _, err := c.RequestTo(r.ctx, "ask.price", body("soup")); !errors.Is(err, client.ErrNoReplier) {
		t.Fatalf("at the first endpoint: %v", err)
	}
	if _, err := c.Admin().ApplyRealm(r.ctx, []byte(at("prices")), "shop.yaml"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second) // all servers have the definition, and the client still remembers the former endpoint
	if got, err := c.RequestTo(r.ctx, "ask.price", body("soup")); err != nil || got.Subject() != "ask.price" {
		t.Errorf("after the move: %v, %v", got, err)
	}
}

// The repeat of a request gets the reply, also in another client and through another endpoint of the store.
func TestRequestOnce(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRequestOnce)
}

func testRequestOnce(t *testing.T) {
	r := newRequestRig(t)
	brief, cancel := context.WithTimeout(r.ctx, time.Second)
	defer cancel()
	if _, err := r.c.RequestOnce(brief, "k", "prices", body("how much?")); !errors.Is(err, client.ErrOutcomeUnknown) {
		t.Fatalf("without a reply: %v", err)
	}
	var refusal *client.Error
	if _, err := r.c.RequestOnce(r.ctx, "k", "prices", body("how many?")); !errors.As(err, &refusal) || !refusal.KeyReused {
		t.Errorf("with other content: %v", err)
	}
	r.mirror(r.s)
	if got, err := r.Connect(t).RequestOnce(r.ctx, "k", "kitchen", body("how much?")); err != nil || string(got.Body) != "how much?" {
		t.Errorf("the repeat: %q, %v", got.Body, err)
	}
	if receipt, err := r.c.Publish(r.ctx, "prices", body("next")); err != nil || receipt.ID != 2 {
		t.Errorf("the next message has the id %v: %v", receipt.ID, err)
	}
}
