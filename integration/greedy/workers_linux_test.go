//go:build integration && disks

package greedy

import (
	"context"
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// TestIdleWorkersUnderMemoryCap connects 2,000 workers to one follower, each with a connection of its own. It logs what one costs.
func TestIdleWorkersUnderMemoryCap(t *testing.T) {
	const workers, mib = 2000, 512
	if !*allBacklogs {
		t.Log("this test needs -backlogs")
		return
	}
	f := startCapped(t, fmt.Sprintf(backlogRealm, "sync", "shared"), mib, mib, mib)
	if f == nil {
		return
	}
	leader := f.Leader("main")
	follower := f.Other(leader)
	var before []float64
	f.step("connect", func() {
		before = []float64{f.share(follower), f.share(leader)}
		for range workers {
			ch := f.channelAt(follower)
			_, err := ch.QueueDeclare("jobs", true, false, false, false, nil)
			f.check(err)
			f.check(ch.Qos(1, 0, false))
			_, err = ch.Consume("jobs", "", false, false, false, false, nil)
			f.check(err)
		}
	})
	f.step("publish", func() {
		for range 15 {
			harness.Pause(time.Second)
			_, err := f.client.Publish(f.ctx, "small", &message.Message{})
			f.check(err)
		}
		for i, n := range []*harness.Node{follower, leader} {
			t.Logf("a worker takes %.0f KiB at %s", (f.share(n)-before[i])*mib*1024/workers, n.Name)
		}
	})
}

// TestNewWorkersDrainUnderMemoryCap fills a server until it refuses. Ten AMQP workers without a prefetch connect only then.
func TestNewWorkersDrainUnderMemoryCap(t *testing.T) {
	const definition = `{realm: tests, amqp: {vhosts: [{name: /, cluster: main}]}, clusters: [{name: main, durability: memory, stores: [
  {name: backlog, endpoint: true, durables: [{name: forgotten, type: shared}]}]}]}`
	f := startCapped(t, definition, 256)
	if f == nil {
		return
	}
	r := &backlogRun{cappedFleet: f, backlog: backlog{store: "backlog"}}
	r.fill = func(r *backlogRun) error {
		tx := r.client.Tx().NoWait()
		for range 200 {
			tx.Publish("backlog", &message.Message{Body: make([]byte, 8<<10)})
		}
		_, err := tx.Commit(r.ctx)
		return err
	}
	r.step("fill until the refusal", r.fillUntilRefusal)
	r.step("drain", func() {
		for range 10 {
			deliveries, err := f.channelAt(f.Nodes[0]).Consume("perdure:backlog/forgotten", "", false, false, false, false, nil)
			f.check(err)
			go acknowledgeAll(deliveries)
		}
		harness.Await(t, stepTime, "an empty durable", func(context.Context) error {
			left := r.pending()
			if left > 0 {
				return fmt.Errorf("%d messages are left", left)
			}
			return nil
		})
	})
	r.step("publish again", func() {
		harness.Await(t, 2*time.Minute, "publishing to continue", func(context.Context) error { return r.fill(r) })
	})
}

func acknowledgeAll(deliveries <-chan amqp.Delivery) {
	for d := range deliveries {
		_ = d.Ack(false) // the durable shows the result
	}
}
