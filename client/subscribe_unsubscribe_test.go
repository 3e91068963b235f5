package client_test

import (
	"testing"

	"github.com/perdure/perdure/client"
)

// Servers of earlier versions know neither MustExist nor Unsubscribe. The program learns that.
func TestEarlierServersAndDurables(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.with(func() { w.created = true })
		_, err := c.Subscribe(t.Context(), "flights", client.Durable("audit"), client.MustExist())
		check(t, "subscribe", err, client.ErrNoSuchDurable)
		w.with(func() { w.created = false })
		s, err := c.Subscribe(t.Context(), "flights", client.Durable("audit"), client.MustExist())
		if err != nil {
			t.Fatal(err)
		}
		check(t, "unsubscribe", s.Unsubscribe(t.Context()), client.ErrUnsupported)
		check(t, "the subscription", s.Err(), nil)
	})
}
