//go:build integration && unix

package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/message"
)

// A browse whose reader is slow does not end with 0 after a signal, unless it has printed all messages.
func TestBrowseThatIsCutOffFails(t *testing.T) {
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
	const batches, each = 40, 200
	for range batches {
		batch := make([]*message.Message, each)
		for i := range batch {
			batch[i] = &message.Message{Body: bytes.Repeat([]byte("x"), 1000)}
		}
		_, err := p.PublishBatch(ctx, batch)
		check(err)
	}
	// Late in the output, the server has already ended its stream.
	for _, lines := range []int{1, batches * each / 2, batches*each - 3*each} {
		cmd := exec.CommandContext(ctx, "perdure", "browse", "orders", "--connect", f.Connect(), "--timeout", "1m", "-o", "json")
		cmd.Env = []string{"HOME=" + t.TempDir()}
		pipe, err := cmd.StdoutPipe()
		check(err)
		check(cmd.Start())
		out := bufio.NewReader(pipe)
		for range lines {
			_, err := out.ReadString('\n')
			check(err)
		}
		check(cmd.Process.Signal(syscall.SIGTERM))
		rest, err := io.ReadAll(out)
		check(err)
		printed := lines + bytes.Count(rest, []byte("\n"))
		if err := cmd.Wait(); err == nil && printed != batches*each {
			t.Errorf("a signal after %d lines: the exit status is 0 with %d messages of %d", lines, printed, batches*each)
		}
	}
}
