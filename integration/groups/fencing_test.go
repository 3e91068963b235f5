//go:build integration && unix

package groups

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/integration/model"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

var rounds = flag.Int("rounds", 10, "how often the holder of the lock is stopped")

// now reads a clock that all processes of the machine share.
func now() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err)
	}
	return t.Nano()
}

// write is a careless holder of a lock. It never asks whether it still has the lock, and writes until
// the cluster refuses that.
func write(ctx context.Context, c *client.Client) error {
	p, err := c.Publisher(ctx, "jobs")
	if err != nil {
		return err
	}
	for {
		began := now()
		l, err := c.Lock(ctx, "jobs", "writer", client.Lease(300*time.Millisecond))
		if err != nil {
			return err
		}
		say("granted", began, now(), l.Token(), 0)
		for err == nil {
			var r client.Receipt
			began = now()
			if r, err = p.PublishFenced(ctx, l.Fence(), &message.Message{Body: fmt.Append(nil, l.Token(), os.Getpid())}); err == nil {
				say("wrote", began, now(), l.Token(), uint64(r.ID))
			}
		}
		if !errors.Is(err, client.ErrFenced) {
			return err
		}
		say("fenced", began, now(), l.Token(), 0)
		_ = l.Return(ctx) // it is lost
	}
}

// The holder of a lock is stopped until another process writes. Then it continues with its old token.
// In every tenth round the leader is killed, too.
func TestStoppedHolderIsFenced(t *testing.T) {
	testtier.Long(t)
	c := &clients{t, harness.Start(t, 3, definition("fast")), make(chan line)}
	for range 3 {
		c.start("writer")
	}
	var history model.Fencing
	var writer *os.Process // with the highest token so far
	var highest uint64
	fenced := map[uint64]bool{}
	until := func(holds func() bool) {
		for end := time.Now().Add(time.Minute); !holds(); {
			var what string
			var from, to int64
			var token, id uint64
			l := c.next()
			if _, err := fmt.Sscan(l.text, &what, &from, &to, &token, &id); err != nil || time.Now().After(end) {
				t.Fatalf("the round does not end; process %d says: %s", l.from.Pid, l.text)
			}
			switch what {
			case "granted":
				history.Granted(from, to, uint64(l.from.Pid), token)
			case "wrote":
				if history.Wrote(from, to, uint64(l.from.Pid), token, id); token > highest {
					writer, highest = l.from, token
				}
			default:
				fenced[token] = true
			}
		}
	}
	until(func() bool { return writer != nil })
	for round := range *rounds {
		stopped, token := writer, highest
		c.signal(stopped, syscall.SIGSTOP)
		if round%10 == 5 {
			leader := c.servers.Leader("main")
			leader.Kill()
			leader.Start()
		}
		until(func() bool { return writer != stopped })
		c.signal(stopped, syscall.SIGCONT)
		until(func() bool { return fenced[token] })
	}
	if !history.Linearizable() {
		t.Errorf("the %d grants and writes are not linearizable", history.Len())
	}
	t.Logf("%d rounds, %d grants and writes, %d messages stored", *rounds, history.Len(), checkStored(t, c.servers.Client()))
}

// checkStored checks the store itself: tokens never fall, and each belongs to one process.
func checkStored(t *testing.T, c *client.Client) (n int) {
	var last, owner uint64
	for m, err := range c.Browse(t.Context(), "jobs") {
		if err != nil {
			t.Fatal(err)
		}
		var token, process uint64
		if _, err := fmt.Sscan(string(m.Body()), &token, &process); err != nil || token < last || token == last && process != owner {
			t.Fatalf("message %v is %q, after token %d of process %d", m.ID(), m.Body(), last, owner)
		}
		last, owner, n = token, process, n+1
	}
	if n <= *rounds {
		t.Errorf("only %d messages are stored", n)
	}
	return n
}
