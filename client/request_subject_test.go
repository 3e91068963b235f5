//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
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

// Another publisher knows the user, the key and the content of a request. It learns in a realm of its own where the reply would go.
func TestNobodyComputesTheAddressOfAReply(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNobodyComputesTheAddressOfAReply)
}

func testNobodyComputesTheAddressOfAReply(t *testing.T) {
	ask := func(r *requestRig) (client.Delivery, <-chan string) {
		replies := make(chan string, 1)
		go func() {
			got, err := r.c.RequestOnce(r.ctx, "order-7", "prices", body("how much?"))
			replies <- fmt.Sprintf("%s, %v", got.Body, err)
		}()
		return must[client.Delivery](t)(r.s.Receive(r.ctx)), replies
	}
	forged := body("how little?")
	seen, _ := ask(newRequestRig(t))
	forged.Headers = must[message.Message](t)(seen.Message()).Headers

	r := newRequestRig(t)
	genuine, replies := ask(r)
	must[client.Receipt](t)(r.Connect(t).Publish(r.ctx, "prices", forged))
	if confirmed, err := must[client.Delivery](t)(r.s.Receive(r.ctx)).Reply(r.ctx, body("1")); confirmed || err != nil {
		t.Errorf("the reply to the forged request: %v, %v", confirmed, err)
	}
	if _, err := r.Connect(t).RequestOnce(r.ctx, "order-7", "prices", body("other")); !errors.Is(err, client.ErrConflict) {
		t.Errorf("the same key with other content: %v", err)
	}
	must[bool](t)(genuine.Reply(r.ctx, body("100")))
	if got := <-replies; got != "100, <nil>" {
		t.Errorf("the requester has got %s", got)
	}
}
