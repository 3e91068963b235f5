//go:build integration

package amqp

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// recoversEach recovers each lost message in a run of its own, and compares what the plan leaves out. It returns how many were stored.
func (n *node) recoversEach(left string, without ...string) (stored int) {
	n.T.Helper()
	ctx, c, q := n.T.Context(), n.Connect(), client.LostQuery{Cluster: "main"}
	_, targets, err := amqptool.Losses(ctx, c, &realm.Realm{VirtualHosts: []realm.VirtualHost{slashHost}}, must(c.Admin().LostTopologies(ctx, q)))
	for _, name := range without {
		targets = append(targets, client.LostTarget{Name: name})
	}
	q.Targets = new(must(targets, err))
	var lost []*client.LostMessage
	report := must(c.Admin().LostMessages(ctx, q, func(l *client.LostMessage) error {
		lost = append(lost, l)
		return nil
	}))
	report.LeftOut = slices.DeleteFunc(report.LeftOut, func(l client.LeftOut) bool { return l.Why == "given-up" })
	if got := strings.Trim(fmt.Sprint(report.LeftOut), "[{}]"); got != left {
		n.T.Errorf("the plan leaves out %q, want %q", got, left)
	}
	for _, l := range lost {
		r := &client.Recovery{Store: l.Store}
		err := c.Admin().Recover(ctx, r, []*client.LostMessage{l})
		stored += must(r.Stored, err)
	}
	time.Sleep(65 * time.Second) // until the gateway looks for new dead-letter buffers
	synctest.Wait()
	return stored
}

// In the old site, the letters of work wait for parked, and that of other for free. Afterwards parked drops its head.
func TestRecoveredLettersKeepNewerMessages(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		routed bool
		left   string
	}{
		"buffer for a queue":     {true, "amqp queue parked full 2"},
		"buffer without a route": {false, "amqp the dead-letter target of queue work full 2"},
	} {
		declare := func(ch testChannel) {
			ch.keeping("work", "amq.fanout")
			ch.queue("other", expiresTo("amq.direct")...)
			ch.bind("free", "amq.direct", "other")
		}
		t.Run(name, func(t *testing.T) {
			promotedFrom(t, func(east *node, old testChannel) {
				old.queue("free", refusesAbove(0)...)
				if c.routed {
					old.fanned("parked", refusesAbove(0)...)
				}
				declare(old)
				old.publish("", "work", "old", "old", "old")
				time.Sleep(time.Second)
				old.publish("", "other", "fits")
				time.Sleep(time.Second)
			}, func(west *node, ch testChannel) {
				ch.queue("free")
				ch.queue("latest", "x-max-length", 1)
				ch.fanned("parked", "x-max-length", 3)
				declare(ch)
				ch.publish("", "latest", "new")
				ch.publish("", "parked", "a", "b")
				time.Sleep(time.Second)
				words := strings.Fields(c.left)
				equal(ch.t, "stored without the queue that the plan names", west.recoversEach("", words[len(words)-3]), 1)
				ch.has("free", "fits")
				west.recoversEach(c.left)
				ch.has("parked", "a", "b", "old")
				time.Sleep(time.Second)
				west.recoversEach("")
				ch.has("parked", "old", "old")
				equal(ch.t, "stored in a third run", west.recoversEach(""), 0)
			})
		})
	}
}

// No gateway moves the letters of the expired messages. The lost message of work must not take their room.
func TestRecoveryKeepsRoomForLateLetters(t *testing.T) {
	var east *node
	declare := func(ch testChannel) {
		ch.queue("work", "x-max-length", 3)
		ch.queue("retry", append(deadLettersTo("work"), "x-message-ttl", 60_000)...)
	}
	promotedFrom(t, func(n *node, old testChannel) {
		east = n
		declare(old)
		old.publish("", "retry", "1", "2")
		old.publish("", "work", "own")
		equal(old.t, "confirmations", old.outcomes(1, 3), "+++")
	}, func(west *node, ch testChannel) {
		declare(ch)
		ch.publish("", "work", "new")
		time.Sleep(time.Minute)
		east.gateway.Stop()
		west.gateway.Stop()
		equal(ch.t, "stored", west.recoversEach("amqp queue work full 1"), 2)
	})
}

// Neither the fields of other lost messages, nor ordinary letters without a route between two recoveries, take room in small.
func TestRecoveryChargesAQueueOnlyForItsOwn(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, admin := n.channel(), n.Connect().Admin()
		ch.queue("small", "x-max-length-bytes", 16000)
		ch.keeping("work", "missing")
		small := []string{must(admin.Durable(t.Context(), "amqp", "small")).Name}
		var lost []*client.LostMessage
		for i := range 50 {
			m := &message.Message{}
			m.SetBool(fmt.Sprint("the field of another queue ", i), true)
			lost = append(lost, &client.LostMessage{Store: "amqp", ID: message.ID(1000 + i), Durables: small, Message: m})
		}
		r := &client.Recovery{Store: "amqp"}
		for _, upTo := range []int{1, 2, 50} {
			equal(t, "the recovery", admin.Recover(t.Context(), r, lost[:upTo]), nil)
			ch.publish("", "work", strings.Repeat("x", 20000))
			time.Sleep(3 * time.Second)
		}
		equal(t, "stored", r.Stored, 50)
	})
}

// The letter of a recovered message gets its route only when parked is full. So parked passes it on to spare, and to last, which
// is full too. Other letters still drop the head of their queue.
func TestRecoveredLetterLosesRaceForRoom(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, admin := n.channel(), n.Connect().Admin()
		ch.keeping("work", "amq.direct")
		ch.queue("parked", "x-max-length", 2, "x-dead-letter-exchange", "amq.fanout")
		ch.fanned("spare")
		ch.fanned("last", "x-max-length", 1)
		ch.queue("latest", "x-max-length", 1)
		work := []string{must(admin.Durable(t.Context(), "amqp", "work")).Name}
		old := &client.LostMessage{Store: "amqp", ID: 1000, Born: -1, Durables: work, Message: &message.Message{Body: []byte("old"), TTL: 1}}
		equal(t, "stored", must(admin.RecoverMessages(t.Context(), "amqp", []*client.LostMessage{old})).Stored, 1)
		ch.publish("", "work", "x", "y")
		ch.publish("", "last", "new")
		ch.publish("", "parked", "a", "b")
		time.Sleep(5 * time.Second)
		ch.bind("latest", "amq.direct", "work")
		ch.bind("parked", "amq.direct", "")
		time.Sleep(time.Minute)
		ch.has("latest", "y")
		ch.has("parked", "a", "b")
		ch.has("spare", "old")
		ch.has("last", "new")
	})
}
