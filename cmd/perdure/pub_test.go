//go:build integration

package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/devcmd"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/internal/testtier"
)

// pubRig is a server with a store, and a running pub. The test writes its standard input.
type pubRig struct {
	node   *fleet.Node
	stdin  *io.PipeWriter
	stop   context.CancelFunc // Ctrl-C
	ended  chan int
	stderr trigger
	sub    *client.Subscription
}

func newPubRig(t *testing.T, args ...string) *pubRig {
	t.Helper()
	ports, err := fleet.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	f, err := (&cli.Program{}).NewFleet(t.TempDir(), ports)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.StartAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Kill)
	c, err := client.Connect(t.Context(), f.Connect())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cli.CloseClient(c) })
	if _, err := c.Admin().ApplyRealm(t.Context(), []byte(devcmd.DefaultRealm(f.Nodes)), "the default realm"); err != nil {
		t.Fatal(err)
	}
	r := &pubRig{node: f.Nodes[0], ended: make(chan int, 1), stderr: trigger{text: "\n", do: func() {}}}
	if r.sub, err = c.Subscribe(t.Context(), "default", client.Durable("d")); err != nil {
		t.Fatal(err)
	}
	var ctx context.Context
	ctx, r.stop = context.WithCancel(t.Context())
	t.Cleanup(r.stop)
	var stdin *io.PipeReader
	stdin, r.stdin = io.Pipe()
	args = append([]string{"pub", "default", "--connect", f.Connect()}, args...)
	go func() { r.ended <- run(ctx, args, stdin, io.Discard, &r.stderr, nil) }()
	return r
}

// publish writes lines, and returns when they are stored.
func (r *pubRig) publish(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if _, err := io.WriteString(r.stdin, line+"\n"); err != nil {
			t.Fatal(err)
		}
		d, err := r.sub.Receive(t.Context())
		if err != nil || string(d.Body()) != line {
			t.Fatalf("%s: %v, want %s", d.Body(), err, line)
		}
	}
}

func (r *pubRig) end(t *testing.T, want ...string) {
	t.Helper()
	if code := <-r.ended; code != cli.ExitFailed {
		t.Errorf("ended with %d", code)
	}
	for _, text := range want {
		if !strings.Contains(r.stderr.String(), text) {
			t.Errorf("%q is not in\n%s", text, r.stderr.String())
		}
	}
}

func TestPubInterrupted(t *testing.T) {
	t.Parallel()
	r := newPubRig(t)
	r.publish(t, "one", "two")
	r.stop()
	r.end(t, "perdure: interrupted (INTERRUPTED)\n  published 2 messages, confirmed 2: the first 2, lines 1 to 2\n",
		"  continue with: tail -n +3 FILE | perdure pub default --connect ")
}

func TestPubWithoutAnswer(t *testing.T) {
	t.Parallel()
	r := newPubRig(t, "--timeout", "500ms")
	r.publish(t, "one", "two")
	if err := r.node.Kill(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(r.stdin, "three\n"); err != nil {
		t.Fatal(err)
	}
	r.end(t, "perdure: ", "  published ", "  continue with: tail -n +")
	t.Log(r.stderr.String())
}

// After Ctrl-C, pub does not wait for a server that never answers. The timeout is longer than a test
// may take.
func TestPubInterruptedWithoutAnswer(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	r := newPubRig(t, "--timeout", "10h")
	r.publish(t, "one", "two")
	if err := r.node.Pause(); err != nil {
		t.Fatal(err)
	}
	// The pipe takes the last of these lines only when the first has been published.
	for i := range 512 {
		if _, err := fmt.Fprintln(r.stdin, i); err != nil {
			t.Fatal(err)
		}
	}
	r.stop()
	r.end(t, "(OUTCOME_UNKNOWN)\n", "  unknown whether stored: lines ")
}
