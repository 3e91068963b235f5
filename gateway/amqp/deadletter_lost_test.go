//go:build integration

package amqp

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// recoversEach recovers each lost message in a run of its own, and compares the targets that refuse. It returns how many were stored.
func (n *node) recoversEach(refusing string, without ...string) (stored int) {
	n.T.Helper()
	ctx, c, q := n.T.Context(), n.Connect(), admin.LostQuery{Cluster: "main"}
	_, targets, err := amqptool.Losses(ctx, c, &realm.Realm{VirtualHosts: []realm.VirtualHost{slashHost}}, must(admin.New(c).LostTopologies(ctx, q)))
	for _, name := range without {
		targets = append(targets, admin.LostTarget{Name: name})
	}
	q.Targets = new(must(targets, err))
	var lost []*client.LostMessage
	must(admin.New(c).LostMessages(ctx, q, func(l *client.LostMessage) error {
		lost = append(lost, l)
		return nil
	}))
	var all client.Recovered
	for _, l := range lost {
		r := &client.Recovery{Store: l.Store}
		err := c.Admin().Recover(ctx, r, []*client.LostMessage{l})
		all.Add(must(&r.Recovered, err))
	}
	equal(n.T, "the refusing targets", strings.Join(all.Full, ", "), refusing)
	time.Sleep(65 * time.Second) // until the gateway looks for new dead-letter buffers
	synctest.Wait()
	return all.Stored
}

// letsRefuse follows the advice of a recovery for a queue that drops its head.
func (n *node) letsRefuse(queue string) {
	n.changePolicy(amqptool.PolicyChange{Name: queue, Pattern: "^" + queue + "$", Definition: json.RawMessage(`{"overflow":"reject-publish"}`)})
	time.Sleep(3 * time.Second)
}

// In the old site, the letters of work wait for parked, and that of other for free. Afterwards parked drops its head.
func TestRecoveredLettersKeepNewerMessages(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		routed bool
		queue  string // by which the operator names the letters
	}{
		"buffer for a queue":     {true, "parked"},
		"buffer without a route": {false, "work"},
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
				ch.fanned("parked", "x-max-length", 5)
				declare(ch)
				ch.publish("", "latest", "new")
				ch.publish("", "parked", "a", "b")
				time.Sleep(time.Second)
				equal(ch.t, "stored without that queue", west.recoversEach("", c.queue), 1)
				ch.has("free", "fits")
				equal(ch.t, "stored while parked drops its head", west.recoversEach("the dead letters of queue "+c.queue), 0)
				west.letsRefuse("parked")
				west.recoversEach("")
				ch.has("parked", "a", "b", "old", "old", "old")
				equal(ch.t, "stored in a further run", west.recoversEach(""), 0)
			})
		})
	}
}

// Neither the fields of other lost messages, nor ordinary letters without a route between two recoveries, take room in small.
func TestRecoveryChargesAQueueOnlyForItsOwn(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, admin := n.channel(), admin.New(n.Connect())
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
		ch, admin := n.channel(), admin.New(n.Connect())
		ch.keeping("work", "amq.direct")
		work := []string{must(admin.Durable(t.Context(), "amqp", "work")).Name}
		old := &client.LostMessage{Store: "amqp", ID: 1000, Born: -1, Durables: work, Message: &message.Message{Body: []byte("old"), TTL: 1}}
		equal(t, "stored", must(admin.RecoverMessages(t.Context(), "amqp", []*client.LostMessage{old})).Stored, 1)
		ch.queue("parked", "x-max-length", 2, "x-dead-letter-exchange", "amq.fanout")
		ch.fanned("spare")
		ch.fanned("last", "x-max-length", 1)
		ch.queue("latest", "x-max-length", 1)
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
