package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
)

// The work takes an hour.
func TestAwait(t *testing.T) {
	for _, c := range []struct {
		timeout string
		lacks   []string
		took    time.Duration
		err     string
	}{
		{"", nil, time.Hour, ""},
		{"3s", nil, 3 * time.Second, "waited 3s (--timeout) for the move: context deadline exceeded"},
		{"1m", []string{"a copy"}, time.Minute, "it is not finished: a copy"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var said strings.Builder
			cmd := &cobra.Command{}
			cmd.SetErr(&said)
			conn := ConnectionFlags(cmd)
			if c.timeout != "" {
				if err := cmd.Flags().Set("timeout", c.timeout); err != nil {
					t.Fatal(err)
				}
			}
			began, wait := time.Now(), Wait{For: "the move", Unfinished: "it is not finished", Lacks: func(context.Context) []string { return c.lacks }}
			err := conn.Await(t.Context(), wait, func(ctx context.Context, _ *Meter) error {
				Sleep(ctx, time.Hour)
				return ctx.Err()
			})
			if took := time.Since(began); took != c.took || (err == nil) != (c.err == "") || err != nil && err.Error() != c.err {
				t.Errorf("%+v: %v after %v", c, err, took)
			}
			if errors.Is(err, context.DeadlineExceeded) != (c.timeout == "3s") || strings.Contains(said.String(), "waiting for the move") != (c.took > DefaultTimeout) {
				t.Errorf("%+v: %v, and it said %q", c, err, said.String())
			}
		})
	}
}
