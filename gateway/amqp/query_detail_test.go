//go:build integration

package amqp

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
)

func (o operator) inDetail(queue string) amqpview.Queue {
	o.t.Helper()
	l := must(o.try(amqpview.Query{Kind: amqpview.Queues, Queue: queue, Detail: true}))
	if len(l.Queues) != 1 || l.Queues[0].Detail == nil || len(l.Warnings) > 0 {
		o.t.Fatalf("%s: %+v", queue, l)
	}
	return l.Queues[0]
}

func (o operator) noticed(kinds string) string {
	l := must(o.try(amqpview.Query{Kind: amqpview.Notices, Notices: kinds}))
	rows := l.Warnings
	for _, n := range l.Notices {
		rows = append(rows, fmt.Sprintf("%s %s %d", n.Kind, n.Queue, n.Messages))
	}
	return strings.Join(rows, ", ")
}

func TestDetailsOfQueuesExchangesAndConsumers(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		o := operator{nodes[2].Connect(), t}
		openShop(nodes)
		d := o.inDetail("orders").Detail
		if d.Arrived != 6 || d.Acknowledged != 1 || d.OldestAge < time.Second || d.Notice != "" || d.DeadLetters.Exchange != nil {
			t.Errorf("%+v", d)
		}
		o.sees(amqpview.Query{Kind: amqpview.Queues, Sort: "-oldest"}, "orders 3+2 c1", "_solo 0+0 c2")
		o.sees(amqpview.Query{Kind: amqpview.Exchanges, Exchange: amqpview.DefaultExchange}, " direct map[]")
		o.sees(amqpview.Query{Kind: amqpview.Exchanges, Exchange: "sho"})
		o.sees(amqpview.Query{Kind: amqpview.Bindings, Exchange: "shop"}, "amq.topic exchange shop #", "shop queue orders order.#")
		o.sees(amqpview.Query{Kind: amqpview.Bindings, Exchange: "orders"})
		cook := must(o.try(amqpview.Query{Kind: amqpview.Consumers, Queue: "orders", Detail: true})).Consumers[0]
		equal(t, "held", fmt.Sprint(cook.Held), "[2 3]")
	})
}

func TestNoticesFollowDeadLetters(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		o, ch := operator{n.Connect(), t}, n.channel().confirms()
		equal(t, "without queues", o.noticed(""), "")
		ch.exchange("dlx", "fanout")
		ch.queue("work", "x-dead-letter-exchange", "dlx")
		ch.queue("shelf", "x-max-length", 1, "x-overflow", "reject-publish")
		ch.queue("later", "x-message-ttl", 3_600_000, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "work")
		ch.queue("leaky", "x-dead-letter-exchange", "missing")
		ch.bind("shelf", "dlx", "")
		ch.publish("", "work", "1", "2", "3", "4")
		ch.publish("", "later", "5")
		ch.publish("", "leaky", "6")
		ch.outcomes(1, 6)
		for _, queue := range []string{"work", "work", "work", "leaky"} {
			ch.reject(ch.get(queue).Tag, false)
		}
		ch.listen(15 * time.Second)
		equal(t, "all", o.noticed(""),
			"no-consumer work 1, letters-wait work 2, dead-letters shelf 1, letters-dropped leaky 1, letters-sent work 3, letters-sent leaky 1")
		equal(t, "some", o.noticed("stuck,dead-letters"), "dead-letters shelf 1")
		if _, err := o.try(amqpview.Query{Kind: amqpview.Notices, Notices: "late"}); err == nil || !strings.Contains(err.Error(), "no-consumer") {
			t.Errorf("an unknown kind: %v", err)
		}
		work, shelf := o.inDetail("work"), o.inDetail("shelf")
		equal(t, "the ways of work", fmt.Sprint(work.Detail.DeadLetters.From, work.Detail.DeadLetters.To), "{[later] 1} {[shelf] 1}")
		equal(t, "the counts", fmt.Sprint(work.LettersWaiting, shelf.LettersIncoming, shelf.LettersDoomed), "2 2 2")
		if w := shelf.Detail.DeadLetters.Waiting; len(w) != 1 || w[0].From != "work" || w[0].To != "shelf" || w[0].Messages != 2 {
			t.Errorf("waiting: %+v", w)
		}
		equal(t, "later delays", o.inDetail("later").Detail.Delays, true)
		equal(t, "the exchange of leaky is missing", o.inDetail("leaky").Detail.DeadLetters.ExchangeMissing, true)
	})
}

func TestNoticesWithoutALeaderAreNotSilent(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		o := operator{nodes[0].Connect(), t}
		ch := nodes[0].channel()
		ch.queue("work")
		nodes[1].Kill()
		nodes[2].Kill()
		ch.listen(10 * time.Second)
		if got := o.noticed(""); !strings.Contains(got, "are missing") {
			t.Errorf("the warnings are %q", got)
		}
	})
}
