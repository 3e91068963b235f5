//go:build integration

package amqp

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
)

const smallHost = ", byte_limit: 128KiB, max_message_size: 16KiB"

// A stream takes the pipeline, a lone message the optimistic way, and the other two the outbox.
func TestReadOnlyBlocksPublishesWithConfirms(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("plain")
		ch.queue("bounded", "x-max-length", 100, "x-overflow", "reject-publish")
		large := strings.Repeat("x", batchBytes)
		ch.publish("", "plain", large)
		equal(t, "before the window", ch.outcomes(1, 1), "+")
		n.setReadOnly(true)
		ch.publish("", "plain", large, "1", "2")
		ch.publish("", "bounded", "3")
		ch.publish("perdure:notes", "k", "4")
		ch.on(0).expect(wire.ConnectionBlocked)
		ch.listen(time.Minute)
		ch.quiet()
		n.setReadOnly(false)
		ch.publish("", "plain", "5")
		equal(t, "after the window", ch.outcomes(2, 7), "++++++")
		ch.has("plain", large, large, "1", "2", "5")
		ch.has("bounded", "3")
	})
}

func TestReadOnlyBlocksACommit(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		worker := carelessWorker(n, 1, 0)
		worker.call(method{ID: wire.TxSelect})
		n.setReadOnly(true)
		passOn(worker, 1, 0)
		worker.send(method{ID: wire.TxCommit})
		worker.on(0).expect(wire.ConnectionBlocked)
		n.setReadOnly(false)
		worker.expect(wire.TxCommitOK)
		worker.has("in")
		worker.has("out", "0")
	})
}

// Celery would acknowledge its task after a nack.
func TestStoppingServerSendsNoNackForAWaitingPublish(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("work")
		n.setReadOnly(true)
		ch.publish("", "work", "waits")
		ch.on(0).expect(wire.ConnectionBlocked)
		go n.gateway.Stop()
		ch.on(0).expect(wire.ConnectionClose)
		equal(t, "answers on the channel", len(ch.replies[ch.number]), 0)
	})
}

func TestNoMessagePassesOneThatAPipelineHasLeft(t *testing.T) {
	onOneWith(t, ", byte_limit: 512KiB, max_message_size: 256KiB", func(t *testing.T, n *node) {
		ch, large := n.channel().confirms(), strings.Repeat("x", 200<<10)
		ch.queue("work")
		bodies := []string{large, large, large, "a", large, "b"}
		ch.publish("", "work", bodies...)
		ch.on(0).expect(wire.ConnectionBlocked)
		other := n.channel().confirms()
		other.queue("other")
		other.publish("", "other", strings.Repeat("y", batchBytes))
		equal(t, "a message of the same login that fits", other.outcomes(1, 1), "+")
		consumer := n.channel()
		consumer.consume("work")
		for _, body := range bodies {
			consumer.ack(consumer.receive(body).Tag)
		}
		equal(t, "confirmations", ch.outcomes(1, 6), "++++++")
	})
}

// The jobs fill the store, and each result is larger than its job.
func TestFullStoreDrainsThroughEachShapeOfWorker(t *testing.T) {
	t.Parallel()
	confirming := func(jobs, results testChannel, job uint64, i int) {
		equal(jobs.t, "confirmation", results.outcomes(uint64(i+1), uint64(i+1)), "+")
		jobs.ack(job)
	}
	shapes := map[string]struct {
		open   func(testChannel) testChannel
		finish func(jobs, results testChannel, job uint64, i int)
	}{
		"confirms":                       {testChannel.confirms, confirming},
		"a second channel with confirms": {func(ch testChannel) testChannel { return ch.channel().confirms() }, confirming},
		"a second channel": {
			func(ch testChannel) testChannel { return ch.channel() },
			func(jobs, _ testChannel, job uint64, _ int) { jobs.ack(job) },
		},
		"transactions": {
			func(ch testChannel) testChannel {
				ch.call(method{ID: wire.TxSelect})
				return ch
			},
			func(jobs, _ testChannel, job uint64, _ int) {
				jobs.ack(job)
				jobs.call(method{ID: wire.TxCommit})
			},
		},
	}
	for name, shape := range shapes {
		t.Run(name, func(t *testing.T) {
			onOneWith(t, smallHost, func(t *testing.T, n *node) {
				jobs := carelessWorker(n, 12, 10500, "x-max-length", 100, "x-overflow", "reject-publish")
				results := shape.open(jobs)
				for i := range 12 {
					job := jobs.next()
					results.publish("", "out", fmt.Sprintf("%-*d", 10700, i))
					shape.finish(jobs, results, job.Tag, i)
				}
				equal(t, "jobs", jobs.count("in"), 0)
				equal(t, "results", results.count("out"), 12)
			})
		})
	}
}

// The result is larger than the reserve, so only a transaction with the acknowledgement can store it.
func TestAcknowledgementOfAnotherChannelMakesRoom(t *testing.T) {
	onOneWith(t, ", byte_limit: 64KiB, max_message_size: 32KiB", func(t *testing.T, n *node) {
		jobs := carelessWorker(n, 2, 30<<10)
		results := jobs.channel()
		for range 2 {
			job := jobs.next()
			results.publish("", "out", job.body)
			jobs.ack(job.Tag)
		}
		equal(t, "results", results.count("out"), 2)
	})
}

// Several threads share a connection. No result fits into the reserve, and each acknowledgement waits for the results of several channels.
func TestResultsOfSeveralChannelsUseTheRoomOfTheirJobs(t *testing.T) {
	t.Parallel()
	// A letter publishes the next result on that channel, and a dot acknowledges the next job.
	for _, order := range []string{"ab..ab..a.", "abcab.....", "ab.a.b.a..", "aab..c.b.."} {
		t.Run(order, func(t *testing.T) {
			onOneWith(t, ", byte_limit: 128KiB, max_message_size: 32KiB", func(t *testing.T, n *node) {
				jobs := carelessWorker(n, 5, 25<<10, "x-max-length-bytes", 1<<30)
				channels := map[rune]testChannel{'a': jobs, 'b': jobs.channel(), 'c': jobs.channel()}
				var bodies []string
				for range 5 {
					bodies = append(bodies, jobs.next().body)
				}
				published, tag := 0, uint64(0)
				for _, step := range order {
					if step == '.' {
						tag++
						jobs.ack(tag)
						continue
					}
					channels[step].publish("", "out", bodies[published])
					published++
				}
				jobs.listen(10 * time.Second)
				ch := n.channel()
				equal(t, "results", ch.count("out"), 5)
				jobs.close()
				equal(t, "jobs", ch.count("in"), 0)
				var results []string
				for range 5 {
					results = append(results, ch.get("out").body)
				}
				slices.Sort(results)
				equal(t, "each job has its result", slices.Equal(results, bodies), true)
			})
		})
	}
}

func TestResultsBeyondAUsualTransactionUseTheRoomOfTheirJobs(t *testing.T) {
	onOneWith(t, ", byte_limit: 3MiB, max_message_size: 2MiB", func(t *testing.T, n *node) {
		worker, body := carelessWorker(n, 0, 0), strings.Repeat("x", 1500<<10)
		n.channel().publish("", "in", body, body)
		first, second := worker.next(), worker.next()
		worker.publish("", "out", first.body, second.body)
		worker.ack(first.Tag)
		worker.ack(second.Tag)
		equal(t, "results", worker.count("out"), 2)
	})
}

func TestAcknowledgementForADeletedQueueHoldsUpNoResult(t *testing.T) {
	onOneWith(t, ", byte_limit: 64KiB, max_message_size: 32KiB", func(t *testing.T, n *node) {
		worker := carelessWorker(n, 2, 30<<10)
		job, other := worker.next(), worker.channel()
		other.queue("gone")
		other.publish("", "gone", "held")
		held := other.get("gone")
		other.call(method{ID: wire.QueueDelete, Queue: "gone"})
		other.listen(time.Second)
		worker.publish("", "out", job.body)
		other.ack(held.Tag)
		worker.ack(job.Tag)
		equal(t, "results", worker.count("out"), 1)
	})
}

func TestSettlementsWaitForThePublishesOfOtherChannels(t *testing.T) {
	t.Parallel()
	for name, settle := range map[string]func(testChannel, uint64){
		"an acknowledgement": testChannel.ack,
		"a rejection":        func(jobs testChannel, tag uint64) { jobs.reject(tag, false) },
		"a commit": func(jobs testChannel, tag uint64) {
			jobs.call(method{ID: wire.TxSelect})
			jobs.ack(tag)
			jobs.send(method{ID: wire.TxCommit})
		},
	} {
		t.Run(name, func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				jobs := carelessWorker(n, 2, 0)
				results, job := jobs.channel(), jobs.next()
				jobs.next()
				n.setReadOnly(true)
				results.publish("", "out", "lost")
				settle(jobs, job.Tag)
				jobs.on(0).expect(wire.ConnectionBlocked)
				_ = jobs.Close()
				ch := n.channel()
				ch.listen(2 * orphanTime)
				n.setReadOnly(false)
				ch.has("out")
				ch.has("in", "0*", "1*")
			})
		})
	}
}

func TestPublishesWithConfirmsHoldUpNoSettlement(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		jobs := carelessWorker(n, 8, 0)
		results := jobs.channel().confirms()
		n.setReadOnly(true)
		results.publish("", "out", "waits")
		for _, body := range numbers(0, 8) {
			jobs.ack(jobs.receive(body).Tag)
		}
		n.setReadOnly(false)
		equal(t, "confirmation", results.outcomes(1, 1), "+")
	})
}

// The store refuses a result for good. Only the earlier deliveries can have been its job.
func TestLostResultClosesTheChannelOfItsJob(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.Apply(strings.Replace(shop(1, ""), "{name: notes}", "{name: notes, max_message_size: 1KiB}", 1))
		jobs := n.channel()
		jobs.queue("in")
		jobs.publish("", "in", "first", "second")
		job, results, later := jobs.get("in"), jobs.channel(), jobs.channel()
		long := wire.Properties{Present: wire.HasType, Type: strings.Repeat("t", 200)}
		results.publishWith(method{Exchange: "perdure:notes", Key: "k"}, long, strings.Repeat("x", 1000))
		results.expect(wire.ChannelClose)
		later.ack(later.get("in").Tag)
		jobs.ack(job.Tag)
		jobs.closedWith(wire.PreconditionFailed, "was not confirmed")
		later.has("in", "first*")
	})
}

// The client does not wait for the answer to its declaration, so the channel ends with results behind that.
func TestResultsBehindARefusedDeclarationKeepTheirJobs(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		jobs := carelessWorker(n, 1, 0)
		job, results := jobs.next(), jobs.channel()
		n.setReadOnly(true)
		results.send(method{ID: wire.QueueDeclare, Queue: "new", Durable: true})
		results.publish("", "new", "lost")
		jobs.ack(job.Tag)
		jobs.closedWith(wire.PreconditionFailed, "read-only")
		n.channel().has("in", "0*")
	})
}

// The first delayed message of a virtual host needs a new durable.
func TestReadOnlyBlocksTheFirstDelayedMessage(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("work")
		n.setReadOnly(true)
		ch.exchange("later", "x-delayed-message", "x-delayed-type", "fanout")
		ch.bind("work", "later", "")
		ch.publishWith(method{Exchange: "later"}, wire.Properties{Present: wire.HasHeaders, Headers: args("x-delay", 100)}, "waits")
		ch.on(0).expect(wire.ConnectionBlocked)
		n.setReadOnly(false)
		equal(t, "confirmation", ch.outcomes(1, 1), "+")
		ch.awaitCount("work", 1)
	})
}

// Libraries have a timeout for blocked connections. The queue would delete the job after one failed delivery.
func TestBlockedWorkerThatLeavesFailsNoJob(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		worker := carelessWorker(n, 1, 0).confirms()
		worker.next()
		n.setReadOnly(true)
		worker.publish("", "out", "waits")
		worker.on(0).expect(wire.ConnectionBlocked)
		_ = worker.Close()
		ch := n.channel()
		ch.listen(2 * orphanTime)
		ch.has("in", "0*")
	})
}

func TestWaitingChannelsShareOneRateOfRetries(t *testing.T) {
	onOneWith(t, smallHost, func(t *testing.T, n *node) {
		const channels, seconds = 100, 4
		ch := n.channel()
		ch.queue("work")
		ch.publish("", "work", slices.Repeat([]string{strings.Repeat("x", 10500)}, 12)...)
		ch.count("work")
		for range channels {
			ch.channel().publish("", "work", strings.Repeat("x", 5000))
		}
		ch.listen(2 * time.Second)
		before := n.logEntries()
		ch.listen(seconds * time.Second)
		tries, most := n.logEntries()-before, uint64(seconds*time.Second/retryGap+channels)
		if tries == 0 || tries > most {
			t.Errorf("%d tries, want 1 to %d", tries, most)
		}
	})
}

// The results are too large even for the room of their jobs. Each channel retries its own one, and they share the tries with all.
func TestWaitingChannelsShareTheirJointRetries(t *testing.T) {
	onOneWith(t, ", byte_limit: 128KiB, max_message_size: 32KiB", func(t *testing.T, n *node) {
		const channels, rounds = 20, 10
		jobs := carelessWorker(n, 5, 25<<10)
		job := jobs.next()
		for range channels {
			jobs.channel().publish("", "out", job.body)
			jobs.listen(lastRetry / channels)
		}
		jobs.ack(job.Tag)
		jobs.listen(2 * time.Second)
		before := n.logEntries()
		jobs.listen(rounds * lastRetry)
		tries, most := n.logEntries()-before, uint64((rounds+1)*(channels+2))
		if tries == 0 || tries > most {
			t.Errorf("%d tries, want 1 to %d", tries, most)
		}
	})
}

// RabbitMQ does the same, and programs try out exchanges on a spare channel.
func TestMistakeOnOneChannelDropsNoSettlementOfAnother(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		jobs := carelessWorker(n, 1, 0)
		job, spare := jobs.next(), jobs.channel()
		spare.publish("missing", "", "lost")
		jobs.ack(job.Tag)
		spare.closedWith(wire.NotFound, "missing")
		jobs.call(method{ID: wire.ChannelClose})
		equal(t, "jobs", n.channel().count("in"), 0)
	})
}

func TestStatusNamesAFullVirtualHost(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*node, testChannel) testChannel{
		"a second connection":   func(n *node, _ testChannel) testChannel { return n.channel().confirms() },
		"a channel that floods": func(_ *node, jobs testChannel) testChannel { return jobs.channel() },
	} {
		t.Run(name, func(t *testing.T) {
			onOneWith(t, smallHost, func(t *testing.T, n *node) {
				jobs, admin := carelessWorker(n, 12, 10500), admin.New(n.Connect())
				named := func() bool {
					return slices.ContainsFunc(must(admin.Status(t.Context())).Findings, func(f client.Finding) bool {
						return f.Problem && strings.Contains(f.Text, "virtual host / is full") && strings.Contains(f.Advice, "byte_limit")
					})
				}
				jobs.next()
				open(n, jobs).publish("", "out", slices.Repeat([]string{strings.Repeat("x", 10500)}, 4)...)
				jobs.listen(time.Second)
				equal(t, "status names a short wait", named(), false)
				jobs.listen(2 * standstillTime)
				equal(t, "status names the standstill", named(), true)
				n.Apply(shop(1, ", byte_limit: 1MiB"))
				jobs.listen(2 * time.Second)
				equal(t, "status still names it", named(), false)
				equal(t, "results", n.channel().count("out"), 4)
			})
		})
	}
}

// A consumer makes room for one message every few seconds, long after the publisher has gone.
func TestPublishesOfAnEndedConnectionWaitWhileTheyProgress(t *testing.T) {
	onOneWith(t, ", byte_limit: 32KiB, max_message_size: 16KiB", func(t *testing.T, n *node) {
		ch, consumer, body := n.channel(), n.channel(), strings.Repeat("x", 12<<10)
		ch.queue("work")
		ch.publish("", "work", slices.Repeat([]string{body}, 8)...)
		ch.on(0).expect(wire.ConnectionBlocked)
		_ = ch.Close()
		for range 8 {
			consumer.listen(orphanTime / 2)
			consumer.ack(consumer.get("work").Tag)
		}
		equal(t, "publishes that were given up", n.gateway.counts.givenUp.Load(), 0)
	})
}
