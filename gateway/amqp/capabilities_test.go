//go:build integration

package amqp

import (
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// Each capability that the gateway announces needs a proof here. A proof has a connection of its own, and names of its own.
func TestCapabilities(t *testing.T) {
	proofs := map[string]func(*testing.T, *node){
		"publisher_confirms": proveConfirms, "basic.nack": proveNack, "consumer_cancel_notify": proveCancel, "connection.blocked": proveBlocked,
		"exchange_exchange_bindings": proveExchangeBindings, "authentication_failure_close": proveFailureClose,
		"per_consumer_qos": proveQos, "direct_reply_to": proveReplyTo,
	}
	onOne(t, func(t *testing.T, n *node) {
		for name, v := range n.connect().start.Args.Get("capabilities").Table().All() {
			if !v.True() || proofs[name] == nil {
				t.Fatalf("the gateway announces %s: %v, which has no proof", name, v)
			}
			proofs[name](t, n)
			delete(proofs, name)
		}
		equal(t, "proofs without a capability", len(proofs), 0)
	})
}

func proveConfirms(t *testing.T, n *node) {
	ch := n.channel()
	ch.queue("confirmed")
	ch.queue("short", "x-max-length", 1, "x-overflow", "reject-publish")
	ch.bind("confirmed", "amq.direct", "both")
	ch.bind("short", "amq.direct", "both")
	ch.publish("", "confirmed", "not counted")
	ch.confirms().publish("amq.direct", "both", "a", "b")
	ch.publish("", "nowhere", "dropped")
	ch.publishWith(method{Key: "nowhere", Mandatory: true}, wire.Properties{}, "returned")
	equal(t, "confirmations", ch.outcomes(1, 4), "+-++")
	if waiting := ch.replies[ch.number]; len(waiting) != 1 || waiting[0].Code != wire.NoRoute || waiting[0].body != "returned" {
		t.Errorf("before the last confirmation came %v, want one return", waiting)
	}
	ch.has("confirmed", "not counted", "a", "b")
	ch.has("short", "a")
}

func proveNack(_ *testing.T, n *node) {
	ch := n.channel()
	ch.queue("nacked")
	ch.publish("", "nacked", "a", "b", "c", "d", "e")
	for range 4 {
		ch.get("nacked")
	}
	ch.send(method{ID: wire.BasicNack, Tag: 2})
	ch.send(method{ID: wire.BasicNack, Tag: 3, Multiple: true, Requeue: true})
	ch.has("nacked", "a*", "c*", "e")
	ch.refused(method{ID: wire.BasicNack, Tag: 3}, wire.PreconditionFailed, "unknown delivery tag 3")
	ch.has("nacked", "d*")
}

func proveCancel(t *testing.T, n *node) {
	hears, deaf := n.channel(), n.channel(hello{properties: args("product", "old")})
	hears.queue("cancelled")
	tag := hears.consume("cancelled")
	deaf.consume("cancelled")
	n.channel().call(method{ID: wire.QueueDelete, Queue: "cancelled"})
	equal(t, "the cancelled consumer", hears.expect(wire.BasicCancel).Consumer, tag)
	deaf.quiet()
	hears.queue("cancelled")
	hears.call(method{ID: wire.BasicConsume, Queue: "cancelled", Consumer: tag})
}

func proveExchangeBindings(_ *testing.T, n *node) {
	ch := n.channel()
	ch.exchange("outer", "topic")
	ch.exchange("inner", "fanout")
	ch.queue("chained")
	ch.bind("chained", "inner", "")
	ch.call(method{ID: wire.ExchangeBind, Exchange: "inner", Destination: "outer", Key: "#"})
	ch.call(method{ID: wire.ExchangeBind, Exchange: "outer", Destination: "inner", Key: "a.*"})
	ch.publish("outer", "a.1", "once")
	ch.publish("outer", "b.1", "no match")
	ch.call(method{ID: wire.ExchangeUnbind, Exchange: "outer", Destination: "inner", Key: "a.*"})
	ch.publish("outer", "a.1", "unbound")
	ch.has("chained", "once")
}

func proveBlocked(t *testing.T, n *node) {
	admin, ch, idle, deaf := admin.New(n.Connect()), n.channel().confirms(), n.channel(), n.channel(hello{properties: args("product", "old")})
	ch.queue("suspended")
	must(admin.SuspendCluster(t.Context(), "main"))
	ch.publish("", "suspended", "a", "b")
	deaf.publish("", "nowhere", "c")
	ch.on(0).expect(wire.ConnectionBlocked)
	idle.quiet()
	deaf.quiet()
	equal(t, "resuming", admin.ResumeCluster(t.Context(), "main"), nil)
	ch.on(0).expect(wire.ConnectionUnblocked)
	equal(t, "confirmations", ch.outcomes(1, 2), "++")
	ch.has("suspended", "a", "b")
}

func proveFailureClose(t *testing.T, n *node) {
	r := n.dial().login(hello{mechanism: "PLAIN", secret: "malformed"})
	equal(t, "the answer to a login that fails", [2]any{r.ID, r.Code}, [2]any{wire.ConnectionClose, wire.AccessRefused})
}

func proveQos(t *testing.T, n *node) {
	ch := n.channel()
	for _, queue := range []string{"left", "right"} {
		ch.queue(queue)
		ch.publish("", queue, slices.Repeat([]string{queue}, 10)...)
	}
	ch.qos(2, false)
	ch.consume("left")
	ch.receive("left", "left")
	ch.qos(1, false) // it counts only for later consumers
	ch.consume("right")
	ch.ack(ch.receive("right").Tag)
	ch.receive("right")
	ch.ack(1)
	ch.receive("left")
	equal(t, "waiting messages", ch.count("left")+ch.count("right"), 15)

	shared := ch.channel()
	shared.qos(3, true)
	shared.consume("left")
	shared.consume("right")
	shared.next()
	shared.next()
	shared.next()
	equal(t, "waiting messages beyond the limit of a channel", ch.count("left")+ch.count("right"), 12)
	shared.qos(1, true)
	shared.ack(1)
	shared.ack(2)
	shared.quiet()
	shared.ack(3)
	shared.next()
	equal(t, "waiting messages after the limit has fallen", ch.count("left")+ch.count("right"), 11)
	ch.quiet()
}

func proveReplyTo(t *testing.T, n *node) { directReply(t, n, n) }

// directReply sends a request through one gateway, and its reply through another.
func directReply(t *testing.T, from, to *node) {
	asker, server, request := from.channel(), to.channel().confirms(), wire.Properties{Present: wire.HasReplyTo, ReplyTo: replyTo}
	server.queue("requests")
	server.consume("requests")
	asker.publishWith(method{Key: "requests"}, request, "too early")
	asker.closedWith(wire.PreconditionFailed, "fast reply consumer does not exist")
	asker.refused(method{ID: wire.BasicConsume, Queue: replyTo}, wire.PreconditionFailed, "reply consumer cannot acknowledge")
	asker.call(method{ID: wire.BasicConsume, Queue: replyTo, NoAck: true})
	asker.publishWith(method{Key: "requests"}, request, "question")
	address := server.receive("question").props.ReplyTo
	if !strings.HasPrefix(address, replyTo+".") {
		t.Fatalf("reply_to is %q", address)
	}
	equal(t, "consumers of the address", server.call(method{ID: wire.QueueDeclare, Queue: address, Passive: true}).Consumers, 1)
	server.publish("", address, "answer")
	asker.receive("answer")
	to.channel().refused(method{ID: wire.BasicConsume, Queue: address}, wire.ResourceLocked, "exclusive access")
	asker.call(method{ID: wire.ChannelClose})
	server.publishWith(method{Key: address, Mandatory: true}, wire.Properties{}, "too late")
	equal(t, "confirmations", server.outcomes(1, 2), "++")
	server.quiet()
	server.refused(method{ID: wire.QueueDeclare, Queue: address, Passive: true}, wire.NotFound, "no queue")
}
