package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
)

// The next stream confirms nothing. It must not take a call that waits, and report it as sent.
func TestPublishKeyIsNeverSentWithoutASession(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		p := publisher(t, c)
		w.kill("s1")
		w.with(func() { w.noconfirm = true })
		pass(time.Second)
		elected := time.AfterFunc(time.Second, func() { w.lead("s2") })
		defer elected.Stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // the fake servers never open a stream that confirms
		defer cancel()
		if _, err := p.PublishOnce(ctx, "k", text("keyed")); !errors.Is(err, client.ErrOverloaded) {
			t.Errorf("%v, want %v", err, client.ErrOverloaded)
		}
		wantStored(t, w, nil)
	})
}
