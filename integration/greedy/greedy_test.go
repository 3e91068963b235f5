//go:build integration

package greedy

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/bench"
	clients "github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

var (
	connections = flag.Int("connections", 900, "connections of the greedy client, 10,000 at most")
	lasting     = flag.Duration("lasting", 4*time.Second, "how long each load is measured, 20 s at most")
	actions     = flag.Int("actions", 500, "what the greedy client does a second, besides opening connections: each is up to 10 calls or 64 KiB")
	flatOut     = flag.Bool("flat-out", false, "the well-behaved client publishes as fast as it can, and not 100 messages a second")
	program     = flag.String("program", "", "the program perdure; unless given, the test binary runs the servers")
	only        = flag.Int("only", -1, "number of the only waste to measure; -1 for all")
)

func TestMain(m *testing.M) {
	if addresses := os.Getenv(clientVariable); addresses != "" {
		flag.Parse()
		os.Exit(beGreedy(addresses, os.Stdout))
	}
	harness.Main(m)
}

const servers = 3

const definition = `realm: tests
clusters:
  - name: main
    durability: async
    services:
      - {name: main-1, server: s1}
      - {name: main-2, server: s2}
      - {name: main-3, server: s3}
    stores:
      - {name: good, durables: [{name: reader, type: standard}]}
      - {name: greedy, durables: [{name: everyone, type: shared}]}
endpoints:
  - {name: good, store: good, default_durable: reader, templates: [ftl.standard.template]}
  - {name: greedy, store: greedy, default_durable: everyone, templates: [ftl.shared.template]}
`

// bound is the memory that docs/reference/limits.md states for clients, with so many connections of which
// one in len(wastes) subscribes.
func bound(connections int) int64 {
	return 512<<20 + int64(connections)*64<<10 + int64(connections/len(wastes)+1)*deafStreams*32<<10
}

// TestGreedyClient compares a load alone with the same load beside the greedy client. It fails if a
// server uses more memory than it may. It prints the throughput, which means something only with
// -flat-out, on a machine that does nothing else. The processor time of the servers says more on others.
func TestGreedyClient(t *testing.T) {
	testtier.Long(t)
	if *only >= 0 {
		wastes = wastes[*only : *only+1] // for bound
	}
	f := harness.New(t, servers)
	for _, n := range f.Nodes {
		n.Program = *program
	}
	f.StartAll()
	f.Apply(definition)
	fill(t, f)
	begin := processors(f, nil)
	alone := measure(t, f)
	quiet := peak(f)
	idle := processors(f, nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var most atomic.Int64
	sampled := make(chan struct{})
	go func() {
		defer close(sampled)
		for ctx.Err() == nil {
			if now := peak(f); now > most.Load() {
				most.Store(now)
				if now > 4<<30 {
					cancel() // the test has failed, and the machine must not run out of memory
				}
			}
			harness.Pause(100 * time.Millisecond)
		}
	}()
	leader := f.Leader("main")
	other := f.Nodes[(slices.Index(f.Nodes, leader)+1)%len(f.Nodes)]
	g, err := start(ctx, leader.Client, other.Client)
	if err != nil {
		t.Fatal(err)
	}
	harness.Await(t, time.Minute, "the greedy client", func(context.Context) error {
		if n := g.opened.Load(); n < int64(*connections) && ctx.Err() == nil {
			return fmt.Errorf("%d connections", n)
		}
		return nil
	})
	before := processors(f, g)
	beside := measure(t, f)
	after := processors(f, g)
	cancel()
	if err := g.wait(); err != nil {
		t.Fatal(err)
	}
	if now := f.Leader("main"); now != leader {
		t.Logf("%s leads now, and not %s, which the greedy client uses: the figures say little", now.Name, leader.Name)
	}
	<-sampled
	if limit := quiet + bound(*connections); most.Load() > limit {
		t.Errorf("a server used %d MiB; at most %d are allowed", most.Load()>>20, limit>>20)
	}
	t.Logf("alone:  %9.0f messages/s, p99 %6d us to confirm, %6d us to receive, memory %4d MiB", alone.MsgsPerSec, alone.P99, alone.ReceiveP99, quiet>>20)
	t.Logf("beside: %9.0f messages/s, p99 %6d us to confirm, %6d us to receive, memory %4d MiB", beside.MsgsPerSec, beside.P99, beside.ReceiveP99, most.Load()>>20)
	t.Logf("processor time alone:  %s", used(begin, idle))
	t.Logf("processor time beside: %s", used(before, after))
	t.Logf("%.0f %% of the throughput, beside %d connections, of which the server ended %d", 100*beside.MsgsPerSec/alone.MsgsPerSec, g.opened.Load(), g.ended.Load())
}

// fill gives the greedy client's subscribers something not to read.
func fill(t *testing.T, f *harness.Fleet) {
	t.Helper()
	p, err := f.Client().Publisher(t.Context(), "greedy")
	if err != nil {
		t.Fatal(err)
	}
	body := make([]byte, 1<<20)
	for range 200 {
		if _, err := p.Publish(t.Context(), &message.Message{Body: body}); err != nil {
			t.Fatal(err)
		}
	}
}

func measure(t *testing.T, f *harness.Fleet) *bench.Figures {
	t.Helper()
	load := bench.Load{
		Scenario: "stream", Endpoint: "good", Size: 128, Publishers: 2, Warmup: time.Second, Duration: min(*lasting, 20*time.Second),
		Connect: func(ctx context.Context, name string) (*clients.Client, error) {
			return clients.Connect(ctx, f.Connect(), clients.WithName(name))
		},
	}
	if !*flatOut {
		load.Scenario, load.Rate = "latency", 100
	}
	figures, err := bench.Run(t.Context(), load)
	if err != nil {
		t.Fatal(err)
	}
	return figures
}

// processors returns how much processor time the servers, the well-behaved client and the greedy
// one have used.
func processors(f *harness.Fleet, g *process) []time.Duration {
	var all []time.Duration
	for _, n := range f.Nodes {
		all = append(all, n.Processor())
	}
	all = append(all, harness.Processor(os.Getpid()))
	if g != nil {
		all = append(all, harness.Processor(g.cmd.Process.Pid))
	}
	return all
}

func used(before, after []time.Duration) string {
	text := "servers"
	for i := range after {
		switch i {
		case servers:
			text += ", well-behaved client"
		case servers + 1:
			text += ", greedy client"
		}
		text += fmt.Sprintf(" %.1f s", (after[i] - before[i]).Seconds())
	}
	return text
}

// peak returns the memory of the largest server.
func peak(f *harness.Fleet) (most int64) {
	for _, n := range f.Nodes {
		most = max(most, n.Memory())
	}
	return most
}
