//go:build integration

package amqp

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// carelessWorker returns a consumer without confirms, whose queue "in" has so many jobs of a size. The queue "out" has further arguments.
func carelessWorker(n *node, jobs, size int, pairs ...any) testChannel {
	ch := n.channel().confirms()
	ch.queue("in", "x-queue-type", "quorum", "x-delivery-limit", 0) // a failed delivery would lose the job
	ch.queue("out", pairs...)
	for i := range jobs {
		ch.publish("", "in", fmt.Sprintf("%-*d", size, i))
	}
	equal(n.T, "confirmations", ch.outcomes(1, uint64(jobs)), strings.Repeat("+", jobs))
	worker := n.channel()
	worker.qos(5, false)
	worker.consume("in")
	return worker
}

// passOn publishes a result of a size for each of the next jobs, and then acknowledges the job.
func passOn(worker testChannel, jobs, size int) {
	for range jobs {
		job := worker.next()
		worker.publish("", "out", fmt.Sprintf("%-*s", size, strings.TrimSpace(job.body)))
		worker.ack(job.Tag)
	}
}

func (n *node) setReadOnly(on bool) {
	must(admin.New(n.Connect()).SetReadOnly(n.T.Context(), "main", "", on))
}

func TestReadOnlyBlocksAWorkerWithoutConfirms(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		worker, careful := carelessWorker(n, 20, 0), n.channel()
		n.setReadOnly(true)
		passOn(worker, 5, 0)
		worker.on(0).expect(wire.ConnectionBlocked)
		worker.quiet()
		n.setReadOnly(false)
		passOn(worker, 15, 0)
		worker.close()
		careful.has("in")
		careful.has("out", numbers(0, 20)...)
	})
}

func TestASteadyPublisherIsBlockedToo(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := carelessWorker(n, 0, 0)
		n.setReadOnly(true)
		for range 4 * blockedTicks {
			ch.publish("", "out", "waits")
			ch.listen(tickEvery / 2)
		}
		equal(t, "methods for the connection", len(ch.replies[0]), 1)
		ch.on(0).expect(wire.ConnectionBlocked)
		n.setReadOnly(false)
		ch.on(0).expect(wire.ConnectionUnblocked)
	})
}

func TestCloseWaitsForPublishesWithoutConfirms(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		worker, ch := carelessWorker(n, 5, 0), n.channel()
		n.setReadOnly(true)
		passOn(worker, 2, 0)
		worker.receive("2", "3", "4")
		worker.send(method{ID: wire.ChannelClose})
		worker.on(0).expect(wire.ConnectionBlocked)
		worker.listen(time.Minute)
		worker.quiet()
		equal(t, "jobs that other workers can get", ch.count("in"), 3)
		n.setReadOnly(false)
		worker.expect(wire.ChannelCloseOK)
		equal(t, "jobs", ch.count("in"), 3)
		ch.has("out", "0", "1")
	})
}

func TestLostResultsKeepTheirJobs(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*node, testChannel){
		"the client goes away": func(_ *node, worker testChannel) { _ = worker.Close() },
		"the server stops": func(n *node, worker testChannel) {
			go n.gateway.Stop()
			worker.on(0).expect(wire.ConnectionClose)
			equal(n.T, "errors of the channel", len(worker.replies[worker.number]), 0)
		},
		"the server stops during a close": func(n *node, worker testChannel) {
			worker.on(0).send(method{ID: wire.ConnectionClose})
			worker.listen(time.Second)
			go n.gateway.Stop()
			equal(n.T, "the answer", worker.on(0).expect(wire.ConnectionClose, wire.ConnectionCloseOK).ID, wire.ConnectionClose)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSeveral(t, 3, func(t *testing.T, nodes []*node) {
				n := nodes[0]
				worker := carelessWorker(n, 5, 0)
				n.setReadOnly(true)
				passOn(worker, 5, 0)
				worker.on(0).expect(wire.ConnectionBlocked)
				end(n, worker)
				time.Sleep(2 * orphanTime)
				synctest.Wait()
				n.setReadOnly(false)
				ch := nodes[1].channel()
				equal(t, "jobs", ch.count("in"), 5)
				equal(t, "results", ch.count("out"), 0)
				equal(t, "publishes that were given up", n.gateway.counts.givenUp.Load(), 5)
			})
		})
	}
}

// The jobs fill the store, and each result is larger than its job.
func TestFullStoreDrainsThroughAWorkerWithoutConfirms(t *testing.T) {
	t.Parallel()
	for name, pairs := range map[string][]any{"plain": nil, "reject-publish": {"x-max-length", 100, "x-overflow", "reject-publish"}} {
		t.Run(name, func(t *testing.T) {
			onOneWith(t, ", byte_limit: 128KiB, max_message_size: 16KiB", func(t *testing.T, n *node) {
				worker := carelessWorker(n, 12, 10500, pairs...)
				passOn(worker, 12, 11500)
				worker.close()
				ch := n.channel()
				ch.has("in")
				for _, want := range numbers(0, 12) {
					equal(t, "result", strings.TrimSpace(ch.get("out").body), want)
				}
			})
		})
	}
}

func TestStatusNamesWorkersBeyondTheReserve(t *testing.T) {
	onOneWith(t, ", byte_limit: 128KiB, max_message_size: 16KiB", func(t *testing.T, n *node) {
		worker, admin := carelessWorker(n, 12, 10500), admin.New(n.Connect())
		named := func() bool {
			return strings.Contains(fmt.Sprint(must(admin.Status(t.Context())).Clusters[0].Problems), "workers stand still")
		}
		passOn(worker, 5, 16000)
		worker.listen(time.Minute)
		equal(t, "status names the standstill", named(), true)
		next := n.channel()
		next.consume("out")
		equal(t, "results", drain(next), 5)
		equal(t, "status still names it", named(), false)
	})
}

func TestSmallMessagesDoNotPassOneThatWaitsForRoom(t *testing.T) {
	onOneWith(t, ", byte_limit: 32KiB, max_message_size: 16KiB", func(t *testing.T, n *node) {
		ch, large := n.channel(), strings.Repeat("x", 12<<10)
		ch.queue("work")
		bodies := []string{large, large, large, "a", large, "b"}
		for _, body := range bodies {
			ch.publish("", "work", body)
			ch.listen(time.Second)
		}
		consumer := n.channel()
		consumer.consume("work")
		for _, body := range bodies {
			consumer.ack(consumer.receive(body).Tag)
		}
	})
}

// RabbitMQ drops such a message too, and the program has chosen that limit.
func TestFullQueueRefusesAPublishWithoutConfirms(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		worker := carelessWorker(n, 5, 0, "x-max-length", 2, "x-overflow", "reject-publish")
		passOn(worker, 5, 0)
		worker.close()
		n.channel().has("out", "0", "1")
		equal(t, "refused messages", n.gateway.counts.refused.Load(), 3)
	})
}

// These settlements cannot join the transaction of the result.
func TestFullStoreDrainsThroughLaterSettlements(t *testing.T) {
	t.Parallel()
	for name, settle := range map[string]func(testChannel, uint64){
		"a rejection": func(worker testChannel, tag uint64) { worker.reject(tag, false) },
		"after a method": func(worker testChannel, tag uint64) {
			worker.queue("out")
			worker.ack(tag)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onOneWith(t, ", byte_limit: 128KiB, max_message_size: 16KiB", func(t *testing.T, n *node) {
				worker := carelessWorker(n, 12, 10500)
				for range 12 {
					job := worker.next()
					worker.publish("", "out", job.body)
					settle(worker, job.Tag)
				}
				equal(t, "results", worker.count("out"), 12)
			})
		})
	}
}

// The gateway reads nothing behind a result of this size, and so cannot see the acknowledgement.
func TestFullStoreTakesALargeResult(t *testing.T) {
	onOneWith(t, ", byte_limit: 8MiB", func(t *testing.T, n *node) {
		worker := carelessWorker(n, 0, 0)
		body := strings.Repeat("x", maxAhead+1<<10)
		n.channel().publish("", "in", body)
		job := worker.next()
		worker.publish("", "out", body)
		worker.ack(job.Tag)
		equal(t, "results", worker.count("out"), 1)
	})
}

func TestJobWithAnInvalidResultBecomesALetter(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.Apply(strings.Replace(shop(1, ""), "{name: notes}", "{name: notes, max_message_size: 1KiB}", 1))
		ch, worker := n.channel(), n.channel()
		ch.queue("dead")
		ch.queue("jobs", deadLettersTo("dead", "x-queue-type", "quorum", "x-delivery-limit", 0)...)
		ch.publish("", "jobs", "poison")
		worker.consume("jobs")
		long := wire.Properties{Present: wire.HasType, Type: strings.Repeat("t", 200)}
		result := worker.frames(method{Exchange: "perdure:notes", Key: "k"}, long, strings.Repeat("x", 1000))
		worker.write(wire.AppendMethod(result, worker.number, &method{ID: wire.BasicAck, Tag: worker.next().Tag}))
		worker.expect(wire.ChannelClose)
		ch.consume("dead")
		ch.receive("poison")
	})
}

// A job has two results at a full store, and one of them is refused.
func TestRefusedResultBesideOneWithoutRoom(t *testing.T) {
	t.Parallel()
	const limits = ", byte_limit: 128KiB, max_message_size: 16KiB"
	t.Run("for good", func(t *testing.T) {
		onOneWith(t, limits, func(t *testing.T, n *node) {
			n.Apply(strings.Replace(shop(1, limits), "{name: notes}", "{name: notes, max_message_size: 1KiB}", 1))
			worker, body := n.channel(), strings.Repeat("x", 10500)
			worker.queue("in")
			worker.queue("out")
			worker.publish("", "in", slices.Repeat([]string{body}, 12)...)
			job := worker.get("in")
			n.setReadOnly(true) // so all three wait in the outbox
			worker.publish("", "out", "first")
			worker.publishWith(method{Exchange: "perdure:notes", Key: "k"}, wire.Properties{Present: wire.HasType, Type: body[:200]}, body[:1000])
			worker.publish("", "out", body)
			worker.ack(job.Tag)
			worker.listen(time.Second)
			n.setReadOnly(false)
			worker.expect(wire.ChannelClose)
			equal(t, "jobs", n.channel().count("in"), 12)
		})
	})
	t.Run("by its queue", func(t *testing.T) {
		onOneWith(t, limits, func(t *testing.T, n *node) {
			worker := carelessWorker(n, 12, 10500)
			worker.queue("narrow", "x-max-length", 1, "x-overflow", "reject-publish")
			worker.publish("", "narrow", "fills it")
			job := worker.next()
			worker.publish("", "out", job.body)
			worker.publish("", "narrow", "refused")
			worker.ack(job.Tag)
			worker.listen(5 * time.Second)
			equal(t, "results", n.channel().count("out"), 1)
		})
	})
}
