//go:build integration

package amqp

import (
	"strings"
	"testing"
	"time"
)

// fillJobs declares the queue jobs, with a backlog that is longer than one raise of the watermark.
func fillJobs(n *node, pairs ...any) {
	ch := n.channel().confirms()
	ch.queue("jobs", pairs...)
	ch.publish("", "jobs", numbers(0, 1200)...)
	ch.outcomes(1, 1200)
}

func jobsConsumer(n *node, prefetch uint16) testChannel {
	ch := n.channel()
	ch.qos(prefetch, false)
	ch.consume("jobs")
	return ch
}

// No consumer waits for client_timeout. The pause is in virtual time, and begins when the new leader has confirmed a publish.
func TestFirstDeliveriesUnderANewLeader(t *testing.T) {
	for name, c := range map[string]struct {
		single, rival, dies bool
		next                string // "" is any message
	}{
		"alone, the leader moves":         {next: "1"},
		"alone, the leader dies":          {dies: true, next: "1"},
		"single active, the leader moves": {single: true, rival: true, next: "1"},
		"single active, the leader dies":  {single: true, rival: true, dies: true, next: "1"},
		"competing, the leader moves":     {rival: true, next: "2"},
		"competing, the leader dies":      {rival: true, dies: true},
	} {
		t.Run(name, func(t *testing.T) {
			onSeveral(t, 3, func(t *testing.T, nodes []*node) {
				lead(nodes, 0)
				fillJobs(nodes[1], "x-single-active-consumer", c.single)
				ch := jobsConsumer(nodes[1], 1)
				ch.receive("0")
				if c.rival {
					jobsConsumer(nodes[0], 1).listen(time.Second)
				}
				probe := nodes[1].channel().confirms()
				if c.dies {
					nodes[0].crash()
				} else {
					lead(nodes, 2)
				}
				ch.ack(1)
				probe.publish("", "jobs", "last")
				probe.outcomes(1, 1)
				began := time.Now()
				got := strings.TrimSuffix(ch.next().marked(), "*")
				pause := time.Since(began)
				t.Logf("message %s after %v", got, pause)
				if c.next != "" && got != c.next || pause >= 4*time.Second {
					t.Errorf("want message %q well within client_timeout", c.next)
				}
			})
		})
	}
}

func TestLoneConsumerLosesItsServer(t *testing.T) {
	for name, leader := range map[string]int{"the leader": 0, "a follower": 2} {
		t.Run(name, func(t *testing.T) {
			onSeveral(t, 3, func(t *testing.T, nodes []*node) {
				lead(nodes, leader)
				fillJobs(nodes[1])
				jobsConsumer(nodes[0], 2).receive("0", "1")
				began := time.Now()
				nodes[0].crash()
				jobsConsumer(nodes[1], 2).receive("0*", "1*")
				t.Logf("after %v", time.Since(began))
			})
		})
	}
}

func TestOrderlyStopMarksRepeats(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 2)
		fillJobs(nodes[1], "x-queue-type", "quorum", "x-delivery-limit", 0)
		jobsConsumer(nodes[0], 2).receive("0", "1")
		nodes[0].gateway.Stop()
		jobsConsumer(nodes[1], 3).receive("0*", "1*", "2")
	})
}

func TestOnlyHeldMessagesCountALostConnection(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		fillJobs(n, "x-queue-type", "quorum", "x-delivery-limit", 20)
		first := jobsConsumer(n, 2)
		first.receive("0", "1")
		first.close()
		next := jobsConsumer(n, 3)
		for _, want := range []int64{1, 1, 0} {
			count, _ := next.next().props.Headers.Get("x-delivery-count").Int()
			equal(t, "x-delivery-count", count, want)
		}
	})
}

// The worker does 10 jobs a second. Another queue has got 0 or 100 messages for each job. The time is virtual.
func TestSlowWorkerKeepsItsPaceBesideAnAbsentOne(t *testing.T) {
	for name, others := range map[string]int{"alone": 0, "neighbour": 100} {
		t.Run(name, func(t *testing.T) {
			onSeveral(t, 3, func(t *testing.T, nodes []*node) {
				lead(nodes, 0)
				p := nodes[1].channel()
				p.queue("jobs", "x-queue-type", "quorum")
				p.queue("other")
				for i := range 500 {
					p.publish("", "jobs", numbers(i, 1)...)
					if others > 0 {
						p.publish("", "other", numbers(0, others)...)
					}
				}
				p.count("jobs")
				jobsConsumer(nodes[0], 1).next()
				w := jobsConsumer(nodes[1], 1)
				for range 250 {
					p.listen(100 * time.Millisecond)
					w.ack(w.next().Tag)
				}
				last := w.next()
				p.confirms()
				nodes[0].crash()
				w.ack(last.Tag)
				p.publish("", "other", "probe")
				p.outcomes(1, 1)
				began := time.Now()
				r := w.next()
				t.Logf("%s, then %s after %v", last.body, r.marked(), time.Since(began))
				if time.Since(began) > time.Second {
					t.Error("25 s of work were withheld")
				}
			})
		})
	}
}
