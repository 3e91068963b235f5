//go:build integration

package integration

import (
	"bytes"
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

var (
	scalingMbit = flag.Int("scaling-mbit", 2, "the bandwidth of each server of BenchmarkScaling in each direction, in Mbit/s")
	scalingTime = flag.Duration("scaling-time", 10*time.Second, "how long each run of BenchmarkScaling measures")
)

const (
	scalingMembers = 3
	scalingSenders = 16 // of each cluster; they fill the cap, but do not delay heartbeats for an election timeout
	scalingBody    = 1024
	scalingWarmup  = 2 * time.Second
)

// BenchmarkScaling measures, for make scaling, the rate of several clusters on servers with capped bandwidth.
// It fails if a message does not arrive exactly once, and never because of a rate. Run it with -benchtime 1x, as root.
func BenchmarkScaling(b *testing.B) {
	mbit := *scalingMbit
	b.Run("1on3", scalingLayout{clusters: 1, servers: 3, mbit: mbit}.run)
	b.Run("2on6", scalingLayout{clusters: 2, servers: 6, mbit: mbit}.run)
	b.Run("4on12", scalingLayout{clusters: 4, servers: 12, mbit: mbit}.run)
	b.Run("4on3", scalingLayout{clusters: 4, servers: 3, mbit: mbit}.run)
	b.Run("OneServerLeads", scalingLayout{clusters: 4, servers: 3, mbit: mbit, firstLeads: true}.run)
	b.Run("DoubleCap", scalingLayout{clusters: 1, servers: 3, mbit: 2 * mbit}.run)
}

// scalingLayout deals clusters to trios of servers: s1 to s3, s4 to s6, and so on.
type scalingLayout struct {
	clusters, servers, mbit int
	firstLeads              bool // the first server of a trio leads all its clusters; otherwise the three take turns
}

// definition returns the realm, and the server that must lead each cluster. A cluster's store has the cluster's name.
func (l scalingLayout) definition() (realm string, leaders map[string]string) {
	var text strings.Builder
	text.WriteString("realm: tests\nclusters:\n")
	leaders = map[string]string{}
	trios := l.servers / scalingMembers
	for i := range l.clusters {
		name, leader := fmt.Sprint("c", i+1), i/trios%scalingMembers
		if l.firstLeads {
			leader = 0
		}
		fmt.Fprintf(&text, "  - name: %s\n    durability: sync\n    election_timeout: 2s\n    services:\n", name)
		for member := range scalingMembers {
			server, role := fmt.Sprint("s", i%trios*scalingMembers+member+1), "weight: 1"
			if member == leader {
				leaders[name], role = server, "prefer: true"
			}
			fmt.Fprintf(&text, "      - {name: %s-%s, server: %s, %s}\n", name, server, server, role)
		}
		fmt.Fprintf(&text, "    stores: [{name: %s, endpoint: true, durables: [{name: %s, type: shared}]}]\n", name, harness.Shared)
	}
	return text.String(), leaders
}

// run starts new servers, and measures once.
func (l scalingLayout) run(b *testing.B) {
	f := harness.NewCapped(b, l.servers, l.mbit*1e6)
	f.StartAll()
	realm, leaders := l.definition()
	f.Apply(realm)
	for cluster, server := range leaders {
		harness.Await(b, 2*time.Minute, server+" to lead "+cluster, func(context.Context) error {
			if leader := f.Leader(cluster).Name; leader != server {
				return fmt.Errorf("%s leads", leader)
			}
			return nil
		})
	}
	var loads []*scalingLoad
	for cluster := range leaders {
		loads = append(loads, startScalingLoad(b, f.Client(f.Clients.Here()), cluster))
	}
	harness.Pause(scalingWarmup)
	l.measure(b, f, loads)
	for _, load := range loads {
		load.stopping.Store(true)
	}
	for _, load := range loads {
		load.finish(b, f.Fleet)
	}
}

// measure reports the rate, and what it takes of the caps and the processors.
func (l scalingLayout) measure(b *testing.B, f *harness.Capped, loads []*scalingLoad) {
	var sent []func() float64
	for _, n := range f.Nodes {
		sent = append(sent, growthOf(func() float64 { return float64(f.Sent(n)) }))
	}
	messages := growthOf(func() (sum float64) {
		for _, load := range loads {
			sum += float64(load.completed.Load())
		}
		return sum
	})
	servers := growthOf(func() (sum float64) {
		for _, n := range f.Nodes {
			sum += n.Processor().Seconds()
		}
		return sum
	})
	clients := growthOf(func() float64 { return harness.Processor(os.Getpid()).Seconds() })
	harness.Pause(*scalingTime)

	rate := messages()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(rate, "msgs/s")
	b.ReportMetric(servers(), "server-cores")
	b.ReportMetric(clients(), "client-cores")
	var most, all float64
	for _, growth := range sent {
		one := growth()
		most, all = max(most, one), all+one
	}
	b.ReportMetric(100*8*most/float64(l.mbit*1e6), "%-of-cap") // of the busiest server
	b.ReportMetric(all/rate, "sent-B/msg")                     // less than three bodies would mean that a follower falls behind
}

// growthOf reads a counter. The result returns how much the counter has grown each second since then.
func growthOf(read func() float64) func() float64 {
	before, began := read(), time.Now()
	return func() float64 { return (read() - before) / time.Since(began).Seconds() }
}

// scalingLoad is the senders and the worker of one store.
//
// A backlog would raise the rate of publishing, because the leader would save the bandwidth of deliveries. So each sender has
// one message under way, and waits until the worker hands it back. The first byte of a body names the sender, and the others are random.
// So a sender notices a lost, changed or repeated message, and compression gains nothing.
type scalingLoad struct {
	store   string
	arrived [scalingSenders]chan []byte // each has room for the one message of its sender; the worker waits at a second one

	stopping            atomic.Bool
	received, completed atomic.Int64 // by the worker; by the senders
	senders             sync.WaitGroup
}

func startScalingLoad(b *testing.B, c *client.Client, store string) *scalingLoad {
	ctx, cancel := context.WithTimeout(b.Context(), *scalingTime+3*time.Minute)
	b.Cleanup(cancel)
	publisher, err := c.Publisher(ctx, store)
	if err != nil {
		b.Fatal(err)
	}
	subscription, err := c.Subscribe(ctx, store, client.Durable(harness.Shared))
	if err != nil {
		b.Fatal(err)
	}
	report := func(err error) {
		if err != nil && b.Context().Err() == nil {
			b.Errorf("store %s: %v", store, err)
			cancel()
		}
	}
	l := &scalingLoad{store: store}
	for i := range l.arrived {
		l.arrived[i] = make(chan []byte, 1)
		l.senders.Go(func() { report(l.send(ctx, publisher, byte(i))) })
	}
	var worker sync.WaitGroup
	worker.Go(func() { report(l.work(ctx, subscription)) })
	b.Cleanup(worker.Wait) // the context of b ends before
	b.Cleanup(l.senders.Wait)
	return l
}

func (l *scalingLoad) send(ctx context.Context, p *client.Publisher, sender byte) error {
	body := make([]byte, scalingBody)
	body[0] = sender
	for !l.stopping.Load() {
		_, _ = rand.Read(body[1:]) // it never fails
		receipt, err := p.Publish(ctx, &message.Message{Body: body})
		if err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		select {
		case got := <-l.arrived[sender]:
			if !bytes.Equal(got, body) {
				return fmt.Errorf("a repeated or changed message arrived instead of message %v", receipt.ID)
			}
			l.completed.Add(1)
		case <-ctx.Done():
			return fmt.Errorf("message %v was confirmed, and has not arrived: %w", receipt.ID, ctx.Err())
		}
	}
	return nil
}

func (l *scalingLoad) work(ctx context.Context, s *client.Subscription) error {
	for {
		d, err := s.Receive(ctx)
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		l.received.Add(1)
		body := slices.Clone(d.Body())
		if len(body) != scalingBody || body[0] >= scalingSenders {
			return fmt.Errorf("no sender has published message %v", d.ID())
		}
		if err := d.Ack(); err != nil {
			return fmt.Errorf("acknowledge: %w", err)
		}
		select {
		case l.arrived[body[0]] <- body:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// finish waits for the stopping senders. Then no message may be left over, and all members must agree.
func (l *scalingLoad) finish(b *testing.B, f *harness.Fleet) {
	l.senders.Wait()
	if b.Failed() {
		return
	}
	f.AwaitPending(l.store, harness.Shared, 0)
	f.AwaitIdentical(l.store)
	if got, want := l.received.Load(), l.completed.Load(); got != want {
		b.Errorf("store %s: %d deliveries of %d messages", l.store, got, want)
	}
}
