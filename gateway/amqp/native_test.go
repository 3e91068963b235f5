//go:build integration

package amqp

import (
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
)

func TestExchangeWithNativePrograms(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		c, ch, at := n.Connect(), n.channel().confirms(), time.Unix(1_700_000_000, 0).UTC()
		bytes := wire.Value{Kind: wire.KindBytes, Raw: "\xff"}
		sent := wire.Properties{
			Present:     wire.HasHeaders | wire.HasContentType | wire.HasCorrelationID | wire.HasTimestamp | wire.HasDeliveryMode,
			ContentType: "text/plain", CorrelationID: "c", Timestamp: uint64(at.Unix()), DeliveryMode: 2,
			Headers: args("n", 7, "f", wire.Float(1.5), "s", "text", "b", true, "x", bytes, "t", wire.Time(at), "in", args("k", 1),
				"ss", []string{"a", "b"}, "ns", wire.Array(wire.Int(1), wire.Int(2)), "ins", wire.Array(wire.Nested(args("k", 1)))),
		}
		inner := new(message.Message).SetInt("k", 1)
		want := (&message.Message{Key: "order.1", Body: []byte("pizza")}).SetInt("n", 7).SetFloat("f", 1.5).SetString("s", "text").SetBool("b", true).
			SetBytes("x", []byte{0xff}).SetTime("t", at).SetNested("in", inner).Set("ss", message.Strings([]string{"a", "b"})).
			Set("ns", message.Ints([]int64{1, 2})).Set("ins", message.NestedArray([]*message.Message{inner})).
			SetHeader("content-type", "text/plain").SetHeader("correlation-id", "c").SetHeader("timestamp", at.Format(time.RFC3339))

		ch.exchange("perdure:orders", "topic")
		ch.publishWith(method{Exchange: "perdure:orders", Key: "order.1"}, sent, "pizza")
		equal(t, "confirmation", ch.outcomes(1, 1), "+")
		kitchen := must(c.Subscribe(t.Context(), "orders", client.Durable("kitchen")))
		d := must(kitchen.Receive(t.Context()))
		if got := must(d.Message()); !got.Equal(want) {
			t.Errorf("the native program gets %s, want %s", got.AppendTyped(nil), want.AppendTyped(nil))
		}
		equal(t, "acknowledging", d.Ack(), nil)
		equal(t, "draining", kitchen.Drain(t.Context()), nil)

		must(c.Publish(t.Context(), "orders", want))
		for queue, count := range map[string]int{"perdure:orders/kitchen": 1, "perdure:orders/ledger": 2} {
			ch := n.channel()
			equal(t, "the messages of "+queue, int(ch.queue(queue).Messages), count)
			ch.consume(queue)
			for range count {
				r := ch.receive("pizza")
				equal(t, "the route", r.Exchange+" "+r.Key, "perdure:orders order.1")
				equal(t, "the properties", r.props, sent)
			}
			ch.ackAll()
			ch.close()
			n.channel().has(queue)
		}
	})
}

func TestNativeMessageCannotForgeProperties(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		forged := wire.Properties{Present: wire.HasUserID, UserID: "admin"}
		m := new(message.Message).SetBytes("properties", []byte(forged.Encode())).SetHeader("user-id", "admin").SetHeader("Message-ID", "m")
		must(n.Connect().Publish(t.Context(), "orders", m))
		p := n.channel().get("perdure:orders/kitchen").props
		equal(t, "the properties", p.Present, wire.HasHeaders|wire.HasDeliveryMode|wire.HasMessageID)
		equal(t, "the header", p.Headers.Get("user-id"), wire.String("admin"))
	})
}

func TestRefusalsOfNativeNames(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("work")
		ch.refused(method{ID: wire.ExchangeDeclare, Exchange: "perdure:none", Type: "direct"}, wire.NotFound, "no such endpoint")
		ch.refused(method{ID: wire.QueueDeclare, Queue: "perdure:orders"}, wire.NotFound, "ENDPOINT/DURABLE")
		ch.refused(method{ID: wire.QueueDeclare, Queue: "perdure:orders/none"}, wire.NotFound, "none")
		ch.refused(method{ID: wire.QueueBind, Queue: "work", Exchange: "perdure:orders"}, wire.AccessRefused, "takes no bindings")
		ch.refused(method{ID: wire.QueueDelete, Queue: "perdure:orders/kitchen"}, wire.AccessRefused, "stands for a durable")
		ch.refused(method{ID: wire.QueuePurge, Queue: "perdure:orders/kitchen"}, wire.AccessRefused, "stands for a durable")
		ch.refused(method{ID: wire.BasicConsume, Queue: "perdure:orders/kitchen", Exclusive: true}, wire.PreconditionFailed, "exclusive")
		deep := args("k", 1)
		for range message.MaxNesting + 1 {
			deep = args("deep", deep)
		}
		for says, headers := range map[string]wire.Table{
			"price": args("price", wire.Value{Kind: wire.KindDecimal, Raw: "\x02\x00\x00\x00\x01"}),
			"mixed": args("mixed", wire.Array(wire.Int(1), wire.String("a"))),
			"twice": args("twice", 1, "twice", 2), "_own": args("_own", 1), "name": args("", 1), "deep": deep,
		} {
			ch.confirms().publishWith(method{Exchange: "perdure:orders"}, wire.Properties{Present: wire.HasHeaders, Headers: headers}, "")
			ch.closedWith(wire.PreconditionFailed, says)
		}
		ch.confirms().publish("perdure:orders", "\xff", "")
		ch.closedWith(wire.PreconditionFailed, "UTF-8")
		ch.publishWith(method{Exchange: "perdure:notes", Mandatory: true}, wire.Properties{}, "no durable wants it")
		equal(t, "the return", ch.expect(wire.BasicReturn).Code, wire.NoRoute)
		ch.has("perdure:orders/kitchen")
	})
}
