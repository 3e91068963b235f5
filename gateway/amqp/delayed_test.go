//go:build integration

package amqp

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message/portable"
)

func withDelay(ms any) wire.Properties {
	return wire.Properties{Present: wire.HasHeaders, Headers: args("x-delay", ms)}
}

// behindLater declares the delayed exchange later, and a queue that is bound to it by its name.
func (ch testChannel) behindLater(queue string, pairs ...any) {
	ch.t.Helper()
	ch.exchange("later", "x-delayed-message", "x-delayed-type", "direct")
	ch.queue(queue, pairs...)
	ch.bind(queue, "later", queue)
}

func (ch testChannel) publishLater(key string, ms any, bodies ...string) {
	for _, body := range bodies {
		ch.publishWith(method{Exchange: "later", Key: key, Mandatory: true}, withDelay(ms), body)
	}
}

func (n *node) delayedMessages() uint64 {
	return must(n.Connect().Admin().Durable(n.T.Context(), "amqp", deadletter.DelayedName)).Pending
}

func TestDelayedMessageFollowsLaterBindings(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, plain, tx := n.channel().confirms(), n.channel(), n.channel()
		ch.behindLater("now")
		ch.publishLater("mail", 50_000, "confirmed")
		ch.publishLater("nowhere", 50_000, "dropped")
		ch.publishLater("now", -1, "at once")
		equal(t, "confirmations", ch.outcomes(1, 3), "+++")
		ch.has("now", "at once")
		plain.publishLater("mail", "soon", "refused")
		plain.closedWith(wire.PreconditionFailed, "x-delay")
		plain.publishLater("mail", "52000", "plain")
		tx.call(method{ID: wire.TxSelect})
		tx.publishLater("mail", 54_000, "committed")
		tx.call(method{ID: wire.TxCommit})
		ch.quiet() // no return
		ch.call(method{ID: wire.ExchangeDelete, Exchange: "later"})
		ch.behindLater("mail")
		time.Sleep(45 * time.Second)
		ch.has("mail")
		n.needsAttention()
		time.Sleep(15 * time.Second)
		r := ch.get("mail")
		equal(t, "the first message", r.body+" "+r.Exchange+" "+r.props.Headers.Get("x-delay").String(), "confirmed later -50000")
		ch.has("mail", "plain", "committed")
		equal(t, "waiting", n.delayedMessages(), 0)
		equal(t, "unroutable", n.gateway.counts.unroutable.Load(), 1)
	})
}

func TestExpirationBeginsAfterTheDelay(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, p := n.channel(), withDelay(10_000)
		ch.behindLater("work")
		p.Present, p.Expiration = p.Present|wire.HasExpiration, "5000"
		ch.publishWith(method{Exchange: "later", Key: "work"}, p, "brief")
		time.Sleep(12 * time.Second)
		equal(t, "after the delay", ch.count("work"), 1)
		time.Sleep(5 * time.Second)
		equal(t, "after the expiration", ch.count("work"), 0)
	})
}

func TestDelayBehindABindingAndOfADeadLetter(t *testing.T) {
	onOne(t, func(_ *testing.T, n *node) {
		ch := n.channel()
		ch.behindLater("work")
		ch.fanned("first", "x-dead-letter-exchange", "later")
		ch.call(method{ID: wire.ExchangeBind, Exchange: "amq.fanout", Destination: "later"})
		ch.publishWith(method{Exchange: "amq.fanout", Key: "work"}, withDelay(5000), "job")
		time.Sleep(4 * time.Second)
		ch.has("work")
		ch.reject(ch.get("first").Tag, false)
		for range 2 { // the message, and then its letter
			time.Sleep(4 * time.Second)
			ch.has("work", "job")
		}
		ch.has("first")
	})
}

func TestDueMessagesWaitForRoom(t *testing.T) {
	onOne(t, func(_ *testing.T, n *node) {
		ch := n.channel()
		ch.behindLater("full", refusesAbove(1)...)
		ch.behindLater("open")
		ch.publishLater("full", 1000, "1", "2", "3")
		ch.publishLater("open", 2000, "4")
		time.Sleep(40 * time.Second)
		ch.has("open", "4")
		n.needsAttention(`2 delayed messages waiting for queue "full"`)
		n.worksOff("full", "1", "2", "3")
	})
}

func TestByteLimitCoversDelayedMessages(t *testing.T) {
	onOneWith(t, ", byte_limit: 64KiB, max_message_size: 16KiB", func(t *testing.T, n *node) {
		ch, out := n.channel(), n.channel()
		ch.behindLater("work")
		for range 10 {
			ch.publishLater("work", 30_000, strings.Repeat("x", 10<<10))
		}
		ch.on(0).expect(wire.ConnectionBlocked)
		equal(t, "at most 6 wait", n.delayedMessages() <= 6, true)
		out.consume("work")
		for range 10 {
			out.ack(out.next().Tag)
		}
		out.quiet()
	})
}

func TestImportedDelayedMessageWaitsForItsRoute(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := startShop(t, "")
		ch := n.channel().confirms()
		ch.behindLater("work")
		ch.publishLater("work", 10_000, "due")
		ch.publishLater("work", 100_000, "not yet")
		equal(t, "confirmations", ch.outcomes(1, 2), "++")
		fresh := startShop(t, "")
		equal(t, "the import", fresh.importText(n.exportedText(deadletter.DelayedName, portable.JSONLines), portable.JSONLines), nil)
		time.Sleep(70 * time.Second)
		ch = fresh.channel()
		ch.behindLater("work")
		time.Sleep(5 * time.Second)
		ch.has("work", "due")
		time.Sleep(30 * time.Second)
		ch.has("work", "not yet")
	})
}

func TestRecoveredDelayedMessageWaitsForItsRoute(t *testing.T) {
	testtier.Long(t)
	promoted(t, func(old testChannel) {
		old.behindLater("work")
		old.publishLater("work", 200_000, "lost")
		equal(old.t, "confirmation", old.outcomes(1, 1), "+")
	}, func(west *node, ch testChannel) {
		ch.behindLater("other")
		west.recoverAll()
		west.recoverAll()
		time.Sleep(5 * time.Second)
		equal(ch.t, "waiting", west.delayedMessages(), 1)
		time.Sleep(200 * time.Second)
		ch.behindLater("work")
		time.Sleep(5 * time.Second)
		ch.has("work", "lost")
	})
}

// No delayed exchange leads to latest, so its limit does not count.
func TestRecoveredDelayedMessagesDisplaceNone(t *testing.T) {
	testtier.Long(t)
	promoted(t, func(old testChannel) {
		old.behindLater("work", "x-max-length", 4)
		old.publishLater("work", 200_000, "1", "2", "3")
		equal(old.t, "confirmations", old.outcomes(1, 3), "+++")
	}, func(west *node, ch testChannel) {
		ch.behindLater("work", "x-max-length", 4)
		ch.queue("latest", "x-max-length", 1)
		ch.publish("", "work", "new")
		ch.publish("", "latest", "new")
		time.Sleep(200 * time.Second)
		equal(ch.t, "stored while work drops its head", west.recoversEach("the dead letters of queue "+deadletter.DelayedName), 0)
		west.letsRefuse("work")
		west.recoversEach("")
		ch.has("work", "new", "1", "2", "3")
	})
}
