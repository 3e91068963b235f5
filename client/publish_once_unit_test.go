package client_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

// The fake servers know no publish keys. They must never get the messages, and the publisher continues.
func TestPublishKeyIsWithheldFromAnEarlierVersion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		p := publisher(t, c)
		w.with(func() {
			w.onBatch = func(r *perdurepb.PublishRequest) verdict {
				if strings.Contains(string(r.Batch), "keyed") {
					t.Error("the server has got the message")
				}
				return verdict{}
			}
		})
		// Without a connection, the publisher cannot know the version of the next leader.
		w.kill("s1")
		pass(time.Second)
		before := p.PublishAsync(t.Context(), text("before"))
		elected := time.AfterFunc(time.Second, func() { w.lead("s2") })
		defer elected.Stop()
		for range 2 {
			if _, err := p.PublishOnce(t.Context(), "k", text("keyed")); !errors.Is(err, client.ErrUnsupported) {
				t.Errorf("%v, want %v", err, client.ErrUnsupported)
			}
		}
		_, err := before.Wait(t.Context())
		if _, after := p.Publish(t.Context(), text("after")); err != nil || after != nil {
			t.Fatal(err, after)
		}
		wantStored(t, w, []string{"before", "after"})
	})
}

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
		if _, err := p.PublishOnce(t.Context(), "k", text("keyed")); !errors.Is(err, client.ErrUnsupported) {
			t.Errorf("%v, want %v", err, client.ErrUnsupported)
		}
	})
}
