//go:build integration && unix

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

// fragile has durables that give a message up after one failed delivery.
const fragile = `realm: dev
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores:
      - name: orders
        durables:
          - {name: letters, type: shared, max_deliveries: 1, dead_letter: failed}
          - {name: timed, type: shared, max_deliveries: 1, dead_letter: failed, ack_timeout: 1h}
          - {name: discards, type: shared, max_deliveries: 1, discard_failed: true}
      - name: failed
endpoints: [{name: orders, store: orders}]
`

// Without --ack, sub releases its messages unless it reaches its regular end, and it never deletes one.
func TestSubReleases(t *testing.T) {
	t.Parallel()
	f, c := startServers(t, 1, 0)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := c.Admin().ApplyRealm(ctx, []byte(fragile), "fragile")
	check(err)
	p, err := c.Publisher(ctx, "orders")
	check(err)
	// The first 20 messages fit into a pipe, and all of them do not.
	const backlog = 45
	for i := range backlog {
		_, err := p.Publish(ctx, &message.Message{Body: []byte(strings.Repeat("x", 1+min(i/20, 1)*100_000))})
		check(err)
	}
	// state waits until a durable has no subscriber.
	state := func(durable string) *client.DurableInfo {
		t.Helper()
		for ; ; cli.Sleep(ctx, 10*time.Millisecond) {
			d, err := c.Admin().Durable(ctx, "orders", durable)
			if check(err); d.Subscribers == 0 {
				return d
			}
		}
	}

	closePipe := func(_ *os.Process, pipe io.Closer) error { return pipe.Close() }
	signal := func(s os.Signal) func(*os.Process, io.Closer) error {
		return func(p *os.Process, _ io.Closer) error { return p.Signal(s) }
	}
	for _, tc := range []struct {
		name, args  string
		least, most uint64 // messages that the command holds when the end comes
		end         func(*os.Process, io.Closer) error
	}{
		{"the reader leaves during a write", "--durable letters --idle-timeout 1h", 21, 40, closePipe},
		{"the reader leaves while the command waits", "--durable timed --idle-timeout 1h --prefetch 20", 20, 20, closePipe},
		{"Ctrl-C while the pipe is full", "--durable letters --count 30", 21, 30, signal(syscall.SIGINT)},
		{"SIGTERM while the command waits", "--durable letters --count 30 --prefetch 1", 1, 1, signal(syscall.SIGTERM)},
		{"a failure would delete", "--durable discards --count 2", 0, 2, func(*os.Process, io.Closer) error { return nil }},
	} {
		args := strings.Fields(tc.args)
		cmd := exec.CommandContext(ctx, "perdure", append([]string{"sub", "orders", "--connect", f.Connect(), "--timeout", "1m"}, args...)...)
		var errs strings.Builder
		cmd.Stderr, cmd.Env = &errs, []string{"HOME=" + t.TempDir()}
		pipe, err := cmd.StdoutPipe()
		check(err)
		check(cmd.Start())
		_, err = bufio.NewReader(pipe).ReadString('\n')
		check(err)
		for held := uint64(0); held < tc.least; cli.Sleep(ctx, 10*time.Millisecond) {
			d, err := c.Admin().Durable(ctx, "orders", args[1])
			if check(err); d.Unacked > tc.most {
				t.Fatalf("%s: the command holds %d messages, want at most %d", tc.name, d.Unacked, tc.most)
			}
			held = d.Unacked
		}
		check(tc.end(cmd.Process, pipe))
		_ = cmd.Wait() // the exit status is 1 after a failed write
		if !cmd.ProcessState.Exited() || !strings.Contains(errs.String(), "perdure: without --ack") || !strings.Contains(errs.String(), "; no delivery has failed\n") {
			t.Errorf("%s: %v:\n%s", tc.name, cmd.ProcessState, &errs)
		}
		if strings.Contains(tc.args, "--count 30") && cmd.ProcessState.ExitCode() != 1 {
			t.Errorf("%s: %v, although the command has not reached its count", tc.name, cmd.ProcessState)
		}
		if d := state(args[1]); d.Pending != backlog {
			t.Fatalf("%s: %d messages are left of %d", tc.name, d.Pending, backlog)
		}
	}

	// A delivery that has failed is never made again here. So each durable still delivers all messages.
	for _, durable := range []string{"letters", "timed", "discards"} {
		code, out, errs := output(t, "", "sub", "orders", "--connect", f.Connect(), "--timeout", "1m", "--durable", durable, "--ack", "--count", fmt.Sprint(backlog), "--idle-timeout", "1m")
		if n := strings.Count(out, "\n"); code != cli.ExitOK || n != backlog || strings.Contains(out, "delivered before") {
			t.Errorf("%s: %d messages, exit status %d: %s", durable, n, code, errs)
		}
	}
}
