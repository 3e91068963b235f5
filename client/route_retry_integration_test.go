//go:build integration

package client_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
)

// gRPC refuses these requests without a reason, as it does when a connection fails.
func TestRequestsThatCannotBeSentEnd(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		c := startServers(t, 1).Connect(t, client.WithRetry(client.RetryForever))
		for _, text := range []string{"caf\xe9", strings.Repeat("x", 40<<20)} {
			for name, call := range map[string]func(context.Context) error{
				"store": func(ctx context.Context) error {
					_, err := c.Admin().Store(ctx, text)
					return err
				},
				"publisher": func(ctx context.Context) error {
					_, err := c.Publisher(ctx, text)
					return err
				},
				"browse": func(ctx context.Context) error { return firstError(c.Browse(ctx, "default", client.OfDurable(text))) },
			} {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				var e *client.Error
				if err := call(ctx); ctx.Err() != nil || !errors.As(err, &e) || e.Retryable {
					t.Errorf("%s with %.8q: %.300v", name, text, err)
				}
				cancel()
			}
		}
	})
}
