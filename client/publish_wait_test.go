//go:build integration

package client_test

import (
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

func TestMessageThatCannotWaitIsRefused(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMessageThatCannotWaitIsRefused)
}

func testMessageThatCannotWaitIsRefused(t *testing.T) {
	ctx, c := t.Context(), startServers(t, 1).Connect(t)
	_, err := c.Admin().EnsureDurable(ctx, "default", "work", client.Shared())
	if err != nil {
		t.Fatal(err)
	}
	seats, err := c.Map(ctx, "default", "seats")
	if err != nil {
		t.Fatal(err)
	}
	for name, m := range map[string]*message.Message{
		"a delay":         {TTL: time.Minute, DeliverAfter: time.Minute},
		"a delivery time": {TTL: time.Minute, DeliverAt: time.Now().Add(time.Hour)},
	} {
		others := make(chan error)
		go func() {
			_, err := c.Publish(ctx, "default", &message.Message{})
			others <- err
		}()
		_, err = c.Publish(ctx, "default", m)
		check(t, "a publish with "+name, err, client.ErrInvalidArgument)
		if err := <-others; err != nil {
			t.Errorf("a publish beside one with %s: %v", name, err)
		}
		_, err = c.Tx().Publish("default", m).Commit(ctx)
		check(t, "a transaction with "+name, err, client.ErrInvalidArgument)
		_, err = c.Request(ctx, "default", m)
		check(t, "a request with "+name, err, client.ErrInvalidArgument)
	}
	err = seats.PutMessages(ctx, &message.Message{Key: "12A", DeliverAfter: time.Hour})
	check(t, "a delayed put", err, client.ErrInvalidArgument)
}
