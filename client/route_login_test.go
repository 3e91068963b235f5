package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// A publisher continues with the next token when the last one has expired. If that is refused too, it
// ends, and does not retry for ever.
func TestExpiredToken(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		issued := 0 // guarded by the world
		tokens := client.TokenSource(func(context.Context) (string, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return fmt.Sprint("token", issued), nil
		})
		const local = "127.0.0.1:1" // others would need TLS
		w.start(local)
		defer w.kill(local)
		w.lead(local)
		c, err := client.Connect(t.Context(), local, client.WithDialer(w.dial), client.WithCredentials(tokens))
		if err != nil {
			t.Fatal(err)
		}
		defer closeAll(t, c)
		p, err := c.Publisher(t.Context(), "orders")
		if err != nil {
			t.Fatal(err)
		}
		w.with(func() {
			issued = 1
			w.onFrame = func(ctx context.Context) error {
				if got := metadata.ValueFromIncomingContext(ctx, "authorization"); len(got) != 1 || got[0] != "Bearer token1" {
					return refuse(perdurepb.Reason_REASON_UNAUTHENTICATED, "")
				}
				return nil
			}
		})
		if _, err := p.Publish(t.Context(), &message.Message{Body: []byte("x")}); err != nil {
			t.Errorf("with the next token: %v", err)
		}
		w.with(func() {
			issued = 2
			w.onOpen = func(*perdurepb.PublishOpen) error { return refuse(perdurepb.Reason_REASON_UNAUTHENTICATED, "") }
			w.onFrame = func(context.Context) error { return refuse(perdurepb.Reason_REASON_UNAUTHENTICATED, "") }
		})
		began := time.Now()
		if _, err := p.Publish(t.Context(), &message.Message{Body: []byte("y")}); !errors.Is(err, client.ErrUnauthenticated) {
			t.Errorf("with a token that is refused: %v", err)
		}
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("it ended after %v", took)
		}
	})
}
