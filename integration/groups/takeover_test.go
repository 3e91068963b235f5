//go:build integration && unix

package groups

import (
	"context"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// hold is a standby or a member of a group. It receives messages, and acknowledges none.
func hold(ctx context.Context, c *client.Client, role string) error {
	option := client.Standby()
	if role == "member" {
		g, err := c.Group(ctx, "jobs", "M1")
		if err != nil {
			return err
		}
		option = client.InGroup(g)
	}
	s, err := c.Subscribe(ctx, "jobs", client.Durable(role), option)
	for what := "subscribed"; err == nil; what = "received" {
		say(what)
		_, err = s.Receive(ctx)
	}
	return err
}

// takeovers signals the active process again and again. It returns the times until the waiting one had
// the unfinished message.
func takeovers(t testing.TB, profile, role string, signal syscall.Signal, again func() bool) (times []time.Duration) {
	c := &clients{t, harness.Start(t, 3, definition(profile)), make(chan line)}
	if _, err := c.servers.Client().Tx().Publish("jobs", &message.Message{}).Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	active := c.start(role)
	expect := func(want line) {
		t.Helper()
		for got := c.next(); got != want; got = c.next() {
			if got != (line{active, "received"}) { // that happens after a change of leader
				t.Fatalf("process %d says %q; want %q of process %d", got.from.Pid, got.text, want.text, want.from.Pid)
			}
		}
	}
	expect(line{active, "subscribed"})
	expect(line{active, "received"})
	for again() {
		next := c.start(role)
		expect(line{next, "subscribed"})
		if signal == syscall.SIGSTOP {
			harness.Pause(rand.N(time.Second)) // any moment between two heartbeats
		}
		began := time.Now()
		c.signal(active, signal)
		expect(line{next, "received"})
		active, times = next, append(times, time.Since(began))
	}
	return times
}

// The waiting process gets the unfinished message of one that is silent.
func TestSilentSubscriberIsReplaced(t *testing.T) {
	testtier.Long(t)
	for _, role := range []string{"standby", "member"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			round := 0
			takeovers(t, "default", role, syscall.SIGSTOP, func() bool { round++; return round == 1 })
		})
	}
}

func BenchmarkTakeover(b *testing.B) {
	for _, role := range []string{"standby", "member"} {
		for _, load := range []struct {
			name, profile string
			signal        syscall.Signal
		}{{"kill", "default", syscall.SIGKILL}, {"kill-fast", "fast", syscall.SIGKILL}, {"stop", "default", syscall.SIGSTOP}} {
			b.Run(role+"/"+load.name, func(b *testing.B) {
				times := takeovers(b, load.profile, role, load.signal, b.Loop)
				slices.Sort(times)
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(times[len(times)/2].Seconds()*1000, "p50-ms")
				b.ReportMetric(times[len(times)-1].Seconds()*1000, "max-ms")
			})
		}
	}
}
