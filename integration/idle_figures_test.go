//go:build integration

package integration

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
)

var (
	idleConsumers   = flag.Int("idle-consumers", 15000, "the consumers of BenchmarkIdleConsumers")
	idleConnections = flag.Int("idle-connections", 30, "their connections, which take turns at the servers")
	idleServers     = flag.Int("idle-servers", 1, "the servers of BenchmarkIdleConsumers")
)

const (
	idleQueues    = 100
	idleOfChannel = 10
	idlePause     = 6 * time.Second // longer than client_timeout
	idleSpan      = 10 * time.Second
)

// BenchmarkIdleConsumers measures what AMQP consumers without messages cost, and how they return after a pause of their leader. Run it with -benchtime 1x -v.
func BenchmarkIdleConsumers(b *testing.B) {
	f := harness.New(b, *idleServers)
	f.ServeAMQP()
	f.StartAll()
	f.Apply("realm: tests\nclusters: [{name: main}]\namqp: {vhosts: [{name: /, cluster: main}]}\n")
	c, each := f.Client(), *idleConsumers / *idleConnections
	f.Leader("main")
	logCosts(b, f, "without consumers", func() { harness.Pause(idleSpan / 2) })
	connections := make([]*rabbit.Connection, *idleConnections)
	for i := range connections {
		harness.Await(b, time.Minute, "the door opens", func(context.Context) (err error) {
			connections[i], err = rabbit.DialConfig(f.Nodes[i%len(f.Nodes)].AMQPURL(), rabbit.Config{Heartbeat: time.Minute})
			return err
		})
		b.Cleanup(func() { _ = connections[i].Close() }) // the door may have closed it
	}
	logCosts(b, f, "connecting", func() {
		var all sync.WaitGroup
		errs := make([]error, len(connections))
		for i, conn := range connections {
			all.Go(func() { errs[i] = consumeIdly(conn, i*each, each) })
		}
		all.Wait()
		if err := errors.Join(errs...); err != nil {
			b.Fatal(err)
		}
	})
	harness.Pause(idleSpan)
	logCosts(b, f, "idle", func() { harness.Pause(idleSpan) })

	leader, term := f.Leader("main"), f.Cluster("main").Term
	var open int
	logCosts(b, f, "pause of "+leader.Name+", and return", func() {
		leader.Pause()
		harness.Pause(idlePause)
		leader.Resume()
		harness.Await(b, 2*time.Minute, "the consumers return", func(ctx context.Context) error {
			harness.Pause(time.Second)
			open = 0
			for _, conn := range connections {
				if !conn.IsClosed() {
					open += each
				}
			}
			return hasSubscribers(ctx, c, open)
		})
	})
	harness.Pause(idleSpan)
	logCosts(b, f, "idle again", func() { harness.Pause(idleSpan) })
	b.Logf("%d consumers are still connected, after %d elections; %s leads", open, f.Cluster("main").Term-term, f.Leader("main").Name)
}

// consumeIdly starts n consumers. first is the number of the first one among all.
func consumeIdly(conn *rabbit.Connection, first, n int) (err error) {
	var ch *rabbit.Channel
	for i := range n {
		if i%idleOfChannel == 0 {
			if ch, err = conn.Channel(); err != nil {
				return err
			}
		}
		queue := fmt.Sprint("idle-", (first+i)%idleQueues)
		if i < idleQueues {
			if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
				return err
			}
		}
		if _, err := ch.Consume(queue, "", false, false, false, false, nil); err != nil {
			return err
		}
	}
	return nil
}

// hasSubscribers returns an error unless the queues have so many subscribers.
func hasSubscribers(ctx context.Context, c *client.Client, want int) error {
	got := 0
	for d, err := range c.Admin().Durables(ctx, "amqp", "") {
		if err != nil {
			return err
		}
		got += int(d.Subscribers)
	}
	if got != want {
		return fmt.Errorf("%d of %d subscribers", got, want)
	}
	return nil
}

// logCosts logs the highest anonymous memory and the processor time of each server during a phase.
func logCosts(b *testing.B, f *harness.Fleet, phase string, run func()) {
	before, most := make([]time.Duration, len(f.Nodes)), make([]int64, len(f.Nodes))
	for i, n := range f.Nodes {
		before[i] = n.Processor()
	}
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for ctx.Err() == nil {
			for i, n := range f.Nodes {
				most[i] = max(most[i], n.Memory())
			}
			harness.Pause(100 * time.Millisecond)
		}
	})
	began := time.Now()
	run()
	stop()
	sampler.Wait()
	took := time.Since(began).Seconds()
	line := fmt.Sprintf("%s (%.1f s):", phase, took)
	for i, n := range f.Nodes {
		line += fmt.Sprintf("  %s %d MiB, %.3f cores", n.Name, most[i]>>20, (n.Processor()-before[i]).Seconds()/took)
	}
	b.Log(line)
}
