//go:build integration

package amqp

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/importer"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message/portable"
)

// Expired messages of retry go to parked by its name, and those of delay to work through a binding. No letter reaches latest.
func TestRecoveryKeepsNewerDeadLetters(t *testing.T) {
	declare := func(ch testChannel) {
		ch.queue("latest", "x-max-length", 1)
		ch.queue("parked", "x-max-length", 4)
		ch.queue("work")
		ch.bind("work", "amq.fanout", "")
		ch.queue("retry", append(deadLettersTo("parked"), "x-message-ttl", 60_000)...)
		ch.queue("delay", "x-dead-letter-exchange", "amq.fanout", "x-message-ttl", 60_000)
	}
	promoted(t, func(old testChannel) {
		declare(old)
		old.publish("", "retry", "1", "2", "3")
		old.publish("", "delay", "job")
		equal(old.t, "confirmations", old.outcomes(1, 4), "++++")
	}, func(west *node, ch testChannel) {
		declare(ch)
		ch.publish("", "latest", "new")
		ch.publish("", "parked", "new")
		time.Sleep(time.Minute)
		const ofDelay, ofRetry = "the dead-letter target of queue delay", "the dead-letter target of queue retry"
		operator, r := admin.New(west.Connect()), &client.Recovery{Store: "amqp"}
		must(operator.LostMessages(ch.t.Context(), admin.LostQuery{Cluster: "main"}, func(l *client.LostMessage) error {
			return operator.Recover(ch.t.Context(), r, []*client.LostMessage{l})
		}))
		equal(ch.t, "without routes, latest counts too", strings.Join(r.Full, ", "), ofDelay+", "+ofRetry)
		west.recoversEach(ofRetry)
		ch.has("work", "job")
		west.letsRefuse("parked")
		west.recoversEach("")
		ch.has("parked", "new", "1", "2", "3")
	})
}

// Commits are slow, and a publish comes at each moment of a move. A limit may drop the moved message for the published one, but never the reverse.
func TestMoveLosesRaceForRoom(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		const moments, latency = 16, 10 * time.Millisecond
		n := nodes[0]
		ch, c := n.channel(), n.Connect()
		for i := range moments {
			ch.stock(fmt.Sprint("from", i), "old")
			ch.queue(fmt.Sprint("to", i), "x-max-length", 1)
		}
		n.Network().Set(func(from, to string) bool { return from != "test" && to != "test" && from != to }, testnet.Link{Latency: latency})
		for i := range moments {
			to := fmt.Sprint("to", i)
			var mover sync.WaitGroup
			mover.Go(func() {
				time.Sleep(3 * latency)
				must(amqptool.Move(t.Context(), c, slashHost, amqptool.Moving{From: fmt.Sprint("from", i), To: to}))
			})
			time.Sleep(time.Duration(i) * latency * 3 / 2)
			ch.publish("", to, "new")
			mover.Wait()
			time.Sleep(20 * latency)
			ch.has(to, "new")
		}
	})
}

func TestImportCutsOnlyTheBatchesOfARefusingQueue(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, c := n.channel(), n.Connect()
		ch.queue("tiny", refusesAbove(2)...)
		ch.queue("wide")
		lines := func(queue string, count int) string {
			return strings.Repeat(fmt.Sprintf(`{"durables":[%q],"fields":{},"headers":{},"body":"x"}`+"\n", must(c.Admin().Durable(t.Context(), "amqp", queue)).Name), count)
		}
		var sizes []int
		i := must(importer.New("lines", strings.NewReader(lines("wide", 50)+lines("tiny", 2)+lines("wide", 50)), importer.Options{
			Format: portable.JSONLines, OnOutcome: func(o importer.Outcome) { sizes = append(sizes, o.Messages) },
		}))
		must(i.Run(t.Context(), c, must(importer.Find(t.Context(), c, "main", "amqp"))))
		equal(t, "the batches", fmt.Sprint(sizes), "[50 1 1 50]")
	})
}
