//go:build amqp && linux

package differential

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
)

// A generator chooses steps. Most are valid in the state that the session with RabbitMQ shows.
type generator struct {
	*rand.Rand
	s         *session
	quorum    bool   // the sequence may have quorum queues
	theme     string // the sequence has more steps and arguments of this kind
	queues    []table
	exchanges []table
	bindings  []step
	messages  int
}

func one[T any](g *generator, of ...T) T { return of[g.IntN(len(of))] }

func (g *generator) percent(p int) bool { return g.IntN(100) < p }

// stress returns more for a sequence with this theme, and else usual.
func (g *generator) stress(theme string, usual, more int) int {
	if g.theme == theme {
		return more
	}
	return usual
}

// maybe sets a field in p percent of the calls, and reports whether it has.
func (g *generator) maybe(p int, t table, name string, values ...any) bool {
	if !g.percent(p) {
		return false
	}
	t[name] = one(g, values...)
	return true
}

func generate(seed uint64) script {
	return func(s *session) iter.Seq[step] {
		return func(yield func(step) bool) {
			g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), s: s}
			g.quorum, g.theme = g.percent(10), one(g, "routing", "routing", "consumers", "consumers", "letters", "letters", "limits", "transactions", "replies")
			for i := range 2 + g.IntN(2) {
				g.queues = append(g.queues, g.newQueue(i))
			}
			g.avoidPurposes()
			for i := range 2 + g.IntN(2) {
				g.exchanges = append(g.exchanges, g.newExchange(i))
			}
			for i, n := 0, 20+g.IntN(21); i < n; {
				if st := g.step(i); st.method != "" && s.decided(st) {
					if i++; !yield(st) {
						return
					}
				}
			}
			g.epilogue(yield)
		}
	}
}

// epilogue shows the state that the sequence has left behind.
func (g *generator) epilogue(yield func(step) bool) {
	for n := range g.s.channels {
		if c := &g.s.channels[n]; (c.busy() || c.transactional) && !yield(step{n, "channel.close", nil}) {
			return
		}
	}
	for _, name := range sorted(g.s.queues) {
		q := g.s.queues[name]
		for range q.messages {
			if !yield(step{2*q.owner + 1, "basic.get", table{"queue": name, "no-ack": true}}) {
				return
			}
		}
	}
	for _, name := range sorted(g.s.exchanges) {
		if bit(g.s.exchanges[name], "auto-delete") && !yield(step{1, "exchange.declare", table{"exchange": name, "passive": true}}) {
			return
		}
	}
}

const long = 600_000 // milliseconds; no sequence lasts so long

func (g *generator) newQueue(i int) table {
	q, a := table{"queue": fmt.Sprint("$q", i)}, table{}
	if g.quorum && g.percent(60) {
		q["durable"], a["x-queue-type"] = true, "quorum"
		g.maybe(40, a, "x-delivery-limit", 0, 1, 2)
	} else {
		g.maybe(50, q, "durable", true)
		g.maybe(10, q, "exclusive", true)
		g.maybe(12, q, "auto-delete", true)
		g.maybe(10, a, "x-queue-type", "classic")
		g.maybe(20, a, "x-max-priority", 1, 3, 9, 40)
		g.maybe(5, a, "x-message-ttl", 0)
	}
	if g.maybe(g.stress("limits", 15, 70), a, "x-max-length", 0, 1, 1, 2, 2, "l:3") || g.maybe(g.stress("limits", 15, 70), a, "x-max-length-bytes", 9, 10, 12, 14, 20) {
		g.maybe(50, a, "x-overflow", "drop-head", "reject-publish", "reject-publish")
	}
	// The dead letters of two queues have no order. So only the first queue may make some without a rejection.
	drops := a["x-message-ttl"] != nil || a["x-max-length"] != nil || a["x-max-length-bytes"] != nil || a["x-delivery-limit"] != nil
	if i == 0 && g.percent(g.stress("letters", 50, 100)) || i == 1 && !drops && g.percent(g.stress("letters", 15, 70)) {
		if a["x-dead-letter-exchange"] = one(g, "", "", "$x0", "$x1"); a["x-dead-letter-exchange"] == "" {
			g.maybe(85, a, "x-dead-letter-routing-key", fmt.Sprint("$q", 1-i))
		} else {
			g.maybe(40, a, "x-dead-letter-routing-key", "a", "a.b")
		}
	}
	g.maybe(3, a, "x-message-ttl", long)
	g.maybe(4, a, "x-expires", long)
	g.maybe(g.stress("consumers", 8, 30), a, "x-single-active-consumer", true)
	g.maybe(4, a, "x-unknown", 1)
	if len(a) > 0 {
		q["arguments"] = a
	}
	return q
}

func (g *generator) anyQueueHas(argument string) bool {
	return slices.ContainsFunc(g.queues, func(q table) bool { return inner(q, "arguments")[argument] != nil })
}

// avoidPurposes removes the combinations of arguments for which the door differs on purpose.
func (g *generator) avoidPurposes() {
	for _, q := range g.queues {
		a := inner(q, "arguments")
		if a["x-overflow"] == "reject-publish" && (a["x-queue-type"] == "quorum" || g.anyQueueHas("x-dead-letter-exchange")) {
			delete(a, "x-overflow")
		}
		if a["x-overflow"] != "reject-publish" && (a["x-max-length"] != nil || a["x-max-length-bytes"] != nil) {
			delete(a, "x-max-priority")
		}
	}
}

func (g *generator) newExchange(i int) table {
	x := table{"exchange": fmt.Sprint("$x", i), "type": one(g, "direct", "fanout", "topic", "headers")}
	g.maybe(40, x, "durable", true)
	g.maybe(15, x, "auto-delete", true)
	g.maybe(10*i, x, "internal", true)
	g.maybe(25, x, "arguments", table{"alternate-exchange": fmt.Sprint("$x", (i+1)%3)})
	return x
}

// channel prefers the first channel of each connection, so that steps meet.
func (g *generator) channel() int { return one(g, 1, 1, 1, 2, 3, 3, 4) }

// channelWith returns a channel that passes a test, or 0.
func (g *generator) channelWith(test func(*channel) bool) int {
	for _, n := range g.Perm(channels) {
		if test(&g.s.channels[n+1]) {
			return n + 1
		}
	}
	return 0
}

// queue returns a queue's name and a channel that may use it, in most calls.
func (g *generator) queue() (name string, channel int) {
	channel = g.channel()
	if len(g.s.queues) == 0 || g.percent(4) {
		return one(g, "", "", "$q0", "$q2", "$missing"), channel
	}
	q := g.s.queues[one(g, sorted(g.s.queues)...)]
	if first := g.s.queues["$q0"]; first != nil && g.percent(g.stress("routing", 40, 0)) {
		q = first
	}
	if bit(q.declaration, "exclusive") && g.percent(85) {
		channel = 2*q.owner + 1 + g.IntN(2)
	}
	return q.name, channel
}

func (g *generator) exchange() string {
	if len(g.s.exchanges) == 0 || g.percent(3) {
		return one(g, "", "$x0", "$missing")
	}
	return one(g, sorted(g.s.exchanges)...)
}

func (g *generator) key() string { return one(g, "a", "a", "a", "b", "a.b", "a.b", "a.b.c", "") }

func (g *generator) headers() table {
	h := table{}
	g.maybe(70, h, "h", 1, 1, 1, "l:1", 2, "1", nil)
	g.maybe(40, h, "k", "v", "v", true, []any{1, "v"}, table{"n": 1})
	g.maybe(20, h, "x-k", 1, 2)
	return h
}

func (g *generator) step(i int) step {
	// A sequence begins with its queues, its exchanges, and some bindings.
	switch x := i - len(g.queues); {
	case x < 0:
		return step{g.channel(), "queue.declare", g.queues[i]}
	case x < len(g.exchanges):
		return step{g.channel(), "exchange.declare", g.exchanges[x]}
	case x < len(g.exchanges)+g.stress("routing", 2, 6):
		return g.bind()
	}
	choices := []struct {
		weight int
		choose func() step
	}{
		{34, g.publish}, {g.stress("letters", 20, 50), g.get}, {g.stress("letters", 30, 90), g.settle},
		{g.stress("consumers", 6, 16), g.consume}, {g.stress("consumers", 3, 8), g.cancel}, {g.stress("consumers", 3, 14), g.qos},
		{g.stress("routing", 2, 8), g.bind}, {g.stress("routing", 1, 5), g.unbind}, {4, g.declare}, {3, g.remove},
		{g.stress("transactions", 8, 24), g.mode}, {g.stress("replies", 0, 40), g.reply}, {2, g.close}, {4, g.invalid},
	}
	for {
		if c := one(g, choices...); g.percent(c.weight) {
			return c.choose()
		}
	}
}

func (g *generator) bind() step {
	queue, channel := g.queue()
	x, f := g.exchange(), table{"routing-key": g.key()}
	switch text(g.s.exchanges[x], "type") {
	case "topic":
		g.maybe(80, f, "routing-key", "#", "*", "a.*", "a.#", "#.b", "*.b.#", "#.#", "a.#.c", "*.*")
	case "headers":
		f["arguments"] = g.headers()
		g.maybe(70, inner(f, "arguments"), "x-match", "all", "any", "any", "all-with-x", "any-with-x")
	default:
		g.maybe(5, f, "arguments", table{"h": 1})
	}
	st := step{channel, "queue.bind", f}
	switch {
	case g.percent(20):
		st.method, f["source"], f["destination"] = "exchange.bind", x, g.exchange()
	case g.percent(4): // all sequences share this exchange, so the key needs the prefix
		f["queue"], f["exchange"], f["routing-key"] = queue, "amq.direct", "$k"
	default:
		f["queue"], f["exchange"] = queue, x
	}
	g.maybe(5, f, "no-wait", true)
	g.bindings = append(g.bindings, st)
	return st
}

func (g *generator) unbind() step {
	st := one(g, g.bindings...)
	st.method, st.fields = strings.Replace(st.method, "bind", "unbind", 1), without(st.fields, "no-wait")
	g.maybe(10, st.fields, "arguments", table{}, table{"h": "l:1"})
	g.maybe(10, st.fields, "routing-key", "a", "$k")
	return st
}

func (g *generator) publish() step {
	g.messages++
	f, h := table{"body": fmt.Sprint("m", g.messages) + one(g, "", "", "...", "......")}, table{}
	switch queue, _ := g.queue(); {
	case g.percent(g.stress("routing", 70, 15)):
		f["routing-key"] = queue
	case g.percent(5):
		f["exchange"], f["routing-key"] = "amq.direct", "$k"
	default:
		f["exchange"], f["routing-key"] = g.exchange(), g.key()
		if text(g.s.exchanges[text(f, "exchange")], "type") == "headers" || g.percent(20) {
			h = g.headers()
		}
	}
	g.maybe(8, h, "CC", []any{"$q1"}, []any{"a", "$q0"}, []any{"a.b", 1}, []any{})
	g.maybe(8, h, "BCC", []any{"$q1"}, []any{"a", "$q2"}, []any{"b"})
	g.maybe(2, h, "x-death", []any{table{"count": "l:5", "queue": "$q0", "reason": "rejected"}})
	if len(h) > 0 || g.percent(5) {
		f["headers"] = h
	}
	g.maybe(35, f, "mandatory", true)
	g.maybe(30, f, "delivery-mode", 1, 2)
	g.maybe(40, f, "priority", 0, 1, 2, 3, 4)
	if !g.quorum {
		g.maybe(10, f, "priority", 9, 32, 33, 255)
	}
	g.maybe(6, f, "expiration", fmt.Sprint(long))
	// A quorum queue needs a timer for it, and RabbitMQ counts an expired message until it is the first.
	if !g.quorum && inner(g.queues[1], "arguments")["x-dead-letter-exchange"] == nil && !g.s.hasQueue(func(q *queue) bool { return q.messages > 0 }) {
		g.maybe(5, f, "expiration", "0")
	}
	g.maybe(2, f, "repeat", 5000)
	g.maybe(2, f, "body", "")
	if g.percent(8) {
		for _, name := range []string{"content-type", "content-encoding", "correlation-id", "reply-to", "message-id", "type", "app-id", "cluster-id"} {
			g.maybe(50, f, name, "", "text")
		}
		g.maybe(50, f, "timestamp", 0, 1_700_000_000)
		g.maybe(50, f, "user-id", "guest")
	}
	if n := g.channelWith(func(c *channel) bool { return c.confirms || c.transactional }); n != 0 && g.percent(50) {
		return step{n, "basic.publish", f}
	}
	return step{g.channel(), "basic.publish", f}
}

func (g *generator) get() step {
	queue, channel := g.queue()
	if q := g.s.queues[queue]; q != nil && q.messages == 0 && g.percent(80) {
		return step{}
	}
	f := table{"queue": queue}
	g.maybe(20, f, "no-ack", true)
	return step{channel, "basic.get", f}
}

func (g *generator) consume() step {
	queue, channel := g.queue()
	// Competing consumers are rare, because they often end the comparison.
	if q := g.s.queues[queue]; g.s.consumers(q) > 0 && q.argument("x-single-active-consumer") != true && g.percent(85) {
		return step{}
	}
	f := table{"queue": queue}
	g.maybe(85, f, "consumer", fmt.Sprint("c", g.IntN(12)))
	g.maybe(15, f, "no-ack", true)
	g.maybe(12, f, "exclusive", true)
	g.maybe(3, f, "no-local", true)
	return step{channel, "basic.consume", f}
}

func (g *generator) cancel() step {
	if n := g.channelWith(func(c *channel) bool { return len(c.consumers) > 0 }); n != 0 {
		return step{n, "basic.cancel", table{"consumer": one(g, sorted(g.s.channels[n].consumers)...)}}
	}
	return step{}
}

func (g *generator) settle() step {
	n := g.channelWith(func(c *channel) bool { return len(c.held) > 0 })
	if n == 0 {
		return step{}
	}
	if g.percent(8) {
		return step{n, one(g, "basic.recover", "basic.recover", "basic.recover-async"), table{"requeue": true}}
	}
	method, f := one(g, "basic.ack", "basic.nack", "basic.nack", "basic.reject"), table{"held": 1 + g.IntN(len(g.s.channels[n].held))}
	if method != "basic.ack" {
		g.maybe(g.stress("letters", 55, 20), f, "requeue", true)
	}
	if method != "basic.reject" && g.maybe(35, f, "multiple", true) && g.percent(25) {
		delete(f, "held")
	}
	return step{n, method, f}
}

func (g *generator) qos() step {
	f := table{"count": one(g, 0, 1, 1, 1, 2, 3)}
	g.maybe(35, f, "global", true)
	return step{g.channel(), "basic.qos", f}
}

func (g *generator) declare() step {
	if g.percent(10) {
		return step{g.channel(), "queue.declare", one(g, table{}, table{"exclusive": true}, table{"exclusive": true, "auto-delete": true})}
	}
	method, f := "queue.declare", one(g, g.queues...)
	if g.percent(30) {
		method, f = "exchange.declare", one(g, g.exchanges...)
	}
	if g.percent(35) {
		f = with(f, one(g, "passive", "passive", "no-wait"), true)
	}
	return step{g.channel(), method, f}
}

func (g *generator) remove() step {
	queue, channel := g.queue()
	st := one(g, step{channel, "queue.purge", table{"queue": queue}}, step{channel, "queue.delete", table{"queue": queue}})
	if g.percent(20) {
		st = step{channel, "exchange.delete", table{"exchange": g.exchange()}}
	}
	if st.method != "queue.purge" {
		g.maybe(30, st.fields, "if-unused", true)
	}
	if st.method == "queue.delete" {
		g.maybe(30, st.fields, "if-empty", true)
	}
	g.maybe(8, st.fields, "no-wait", true)
	return st
}

func (g *generator) mode() step {
	if n := g.channelWith(func(c *channel) bool { return c.transactional }); n != 0 && g.percent(85) {
		return step{n, one(g, "tx.commit", "tx.commit", "tx.commit", "tx.rollback"), nil}
	}
	if g.percent(g.stress("transactions", 8, 95)) {
		return step{g.channel(), "tx.select", nil}
	}
	if g.percent(g.stress("limits", 40, 100)) {
		return step{g.channel(), "confirm.select", one(g, nil, nil, table{"no-wait": true})}
	}
	return step{}
}

// reply makes the next move of a request with direct reply-to.
func (g *generator) reply() step {
	n := g.channelWith(func(c *channel) bool {
		return slices.ContainsFunc(sorted(c.consumers), func(tag string) bool { return c.consumers[tag].queue == nil })
	})
	st := g.publish()
	switch name := one(g, "%reply1", "%reply1", "%reply2"); {
	case g.s.names.generated[name] != "" && g.percent(20):
		// RabbitMQ asks the consumer's channel, which cannot answer itself.
		if free := g.channelWith(func(c *channel) bool { return len(c.consumers) == 0 }); free != 0 {
			return step{free, "queue.declare", table{"queue": name, "passive": true}}
		}
		return step{}
	case g.s.names.generated[name] != "" && g.percent(80):
		st.fields = with(without(st.fields, "exchange"), "routing-key", name)
	case n == 0 || g.percent(5):
		return step{g.channel(), "basic.consume", table{"queue": replyQueue, "consumer": one(g, "r", ""), "no-ack": true}}
	default:
		st.channel, st.fields["reply-to"] = n, replyQueue
	}
	return st
}

func (g *generator) close() step {
	return step{g.channel(), one(g, "channel.close", "channel.close", "reconnect"), nil}
}

// invalid returns a step that fails in most states.
func (g *generator) invalid() step {
	queue, channel := g.queue()
	q, x, publish := one(g, g.queues...), one(g, g.exchanges...), g.publish().fields
	argument := one(g, table{"x-message-ttl": -1}, table{"x-message-ttl": "1"}, table{"x-expires": 0}, table{"x-max-length": -1},
		table{"x-max-length-bytes": true}, table{"x-max-priority": 256}, table{"x-overflow": "other"}, table{"x-queue-type": "other"},
		table{"x-dead-letter-exchange": 1}, table{"x-dead-letter-routing-key": "a"}, table{"x-single-active-consumer": 1})
	flag := one(g, "durable", "exclusive", "auto-delete")
	st := one(g,
		step{0, "queue.declare", with(q, flag, !bit(q, flag))},
		step{0, "queue.declare", with(q, "arguments", with(inner(q, "arguments"), one(g, "x-max-length", "x-expires", "x-other"), long+1))},
		step{0, "queue.declare", without(q, "arguments")},
		step{0, "queue.declare", table{"queue": one(g, "$q0", "$new"), "arguments": argument}},
		step{0, "queue.declare", table{"queue": one(g, "amq.$q", "", "$missing", replyQueue), "passive": g.percent(50)}},
		step{0, "queue.declare", table{"queue": "$quorum", flag: flag != "durable", "arguments": table{"x-queue-type": "quorum"}}},
		step{0, "exchange.declare", with(x, one(g, "durable", "auto-delete", "internal"), g.percent(50))},
		step{0, "exchange.declare", with(x, "type", one(g, "direct", "topic", "other"))},
		step{0, "exchange.declare", with(x, "arguments", table{"alternate-exchange": one[any](g, "$missing", 1)})},
		step{0, "exchange.declare", table{"exchange": one(g, "", "amq.$x", "amq.direct"), "type": "direct", one(g, "passive", "durable"): true}},
		step{0, "exchange.delete", table{"exchange": one(g, "", "amq.direct", "$missing")}},
		step{0, "queue.bind", table{"queue": queue, "exchange": g.exchange(), "arguments": table{"x-match": one[any](g, "other", 1)}}},
		step{0, one(g, "queue.bind", "queue.unbind"), table{"queue": one(g, queue, "", "$missing"), "exchange": one(g, "", "$x0", "$missing")}},
		step{0, "basic.publish", with(publish, "exchange", "$missing")},
		step{0, "basic.publish", with(publish, "expiration", one(g, "", "-1", "soon", "1.5"))},
		step{0, "basic.publish", with(publish, "user-id", "other")},
		step{0, "basic.publish", with(publish, "headers", table{one(g, "CC", "BCC"): "$q0"})},
		step{0, "basic.publish", with(publish, "reply-to", replyQueue)},
		step{0, "basic.consume", table{"queue": queue, "consumer": "c0", "exclusive": true}},
		step{0, "basic.consume", table{"queue": replyQueue}},
		step{0, "basic.cancel", table{"consumer": "missing"}},
		step{0, "basic.ack", table{"tag": one(g, 0, 1, 2, 99), "multiple": g.percent(50)}},
		step{0, one(g, "basic.nack", "basic.reject"), table{"tag": one(g, 0, 1, 2, 99), "requeue": g.percent(50)}},
		step{0, one(g, "tx.commit", "tx.rollback", "tx.select", "confirm.select"), nil},
		one(g, step{0, "basic.publish", with(publish, "immediate", true)}, step{0, "basic.qos", table{"size": 1}},
			step{0, "basic.recover", nil}, step{0, "channel.flow", nil}),
	)
	st.channel = channel
	return st
}
