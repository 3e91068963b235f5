//go:build integration

package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/clustercmd"
)

// If the timeout ends while a suspended cluster waits for acknowledgements, the error says so and
// names the suspend_grace.
func TestSuspendTakesLonger(t *testing.T) {
	t.Parallel()
	o := newServer(t)
	o.apply(strings.Replace(twoClusters, "durability: async", "durability: async\n    suspend_grace: 10m", 1))
	sub, err := o.Subscribe(t.Context(), "one", client.Durable("keep"))
	if err != nil {
		t.Fatal(err)
	}
	o.publish("one", 1)
	if _, err := sub.Receive(t.Context()); err != nil {
		t.Fatal(err)
	}
	over, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	before, err := clustercmd.Suspend(over, o.Client, "alpha")
	if !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "suspend_grace") {
		t.Errorf("before: %v, %v", before, err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		_, err := admin.New(o.Client).SuspendCluster(ctx, "alpha")
		done <- err
	}()
	for suspended := false; !suspended; {
		s, err := clustercmd.StatusOf(t.Context(), o.Client, "alpha")
		if err != nil {
			t.Fatal(err)
		}
		suspended = s.Suspended
	}
	_, err = clustercmd.Suspend(over, o.Client, "alpha")
	if c := cli.Describe(err); c.Reason != cli.ReasonTimeout || !c.Retryable || !strings.Contains(c.Message, "its suspend_grace is 10m0s: repeat the command, or give it --timeout 10m10s") {
		t.Errorf("%+v", c)
	}
	stop()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
}
