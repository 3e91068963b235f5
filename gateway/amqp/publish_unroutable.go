package amqp

import (
	"cmp"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/metrics"
)

const (
	// unroutableQuiet is the time between two log lines about one exchange.
	unroutableQuiet = 10 * time.Minute
	// unroutableIdle is how long an exchange keeps its series after its last line, if others need the place.
	unroutableIdle = time.Hour
	// defaultExchange stands for the exchange without a name, as in RabbitMQ. No client can declare it.
	defaultExchange = "amq.default"
)

// unroutables counts the messages without a route by their exchange. Beyond metrics.MaxExchanges, the exchanges of a virtual host share one count.
type unroutables struct {
	sync.Mutex
	counts map[exchangeLabels]*unroutableCount
	swept  time.Time
}

type exchangeLabels struct{ vhost, exchange string }

type unroutableCount struct {
	messages uint64
	logged   time.Time
}

// add counts a message, and reports whether the log should name it.
func (u *unroutables) add(of exchangeLabels, now time.Time) bool {
	u.Lock()
	defer u.Unlock()
	c := u.counts[of]
	if c == nil {
		c = u.place(of, now)
	}
	c.messages++
	if now.Sub(c.logged) < unroutableQuiet {
		return false
	}
	c.logged = now
	return true
}

// place returns the count for an exchange that has none of its own yet.
func (u *unroutables) place(of exchangeLabels, now time.Time) *unroutableCount {
	if u.counts == nil {
		u.counts = map[exchangeLabels]*unroutableCount{}
	}
	if len(u.counts) >= metrics.MaxExchanges && now.Sub(u.swept) >= time.Minute {
		u.swept = now
		maps.DeleteFunc(u.counts, func(_ exchangeLabels, c *unroutableCount) bool { return now.Sub(c.logged) >= unroutableIdle })
	}
	if len(u.counts) >= metrics.MaxExchanges {
		of.exchange = metrics.Other
	}
	if u.counts[of] == nil {
		of.exchange = strings.Clone(of.exchange) // so the table does not keep the whole frame
		u.counts[of] = new(unroutableCount)
	}
	return u.counts[of]
}

// snapshot returns the counts, so that no publisher waits for a scrape.
func (u *unroutables) snapshot() map[exchangeLabels]uint64 {
	u.Lock()
	defer u.Unlock()
	counts := make(map[exchangeLabels]uint64, len(u.counts))
	for of, c := range u.counts {
		counts[of] = c.messages
	}
	return counts
}

// noteUnroutable counts a message that has reached no queue. Now and then it logs one, because a label cannot hold routing keys.
func (c *connection) noteUnroutable(p *publish) {
	c.gateway.counts.unroutable.Add(1)
	if p.Exchange == "" && strings.HasPrefix(p.Key, queuename.ReservedPrefix) { // a reply whose requester has gone
		return
	}
	of := exchangeLabels{c.vhost.Name, cmp.Or(p.Exchange, defaultExchange)}
	if c.gateway.unroutables.add(of, time.Now()) {
		c.logger().Info("AMQP: a message has reached no queue", slog.String("exchange", of.exchange), slog.String("routing_key", p.Key))
	}
}

// noteUnrouted is noteUnroutable for a delayed message that is due.
func (g *gateway) noteUnrouted(virtualHost, exchange, key string) {
	g.counts.unroutable.Add(1)
	if g.unroutables.add(exchangeLabels{virtualHost, cmp.Or(exchange, defaultExchange)}, time.Now()) {
		g.server.Logger().Info("AMQP: a delayed message has reached no queue",
			slog.String("vhost", virtualHost), slog.String("exchange", exchange), slog.String("routing_key", key))
	}
}

// reportRoute counts a publish that has its outcome, and returns it to the client if it is mandatory and had no route.
func (ch *channel) reportRoute(p *publish) {
	if p.err != nil || p.refused {
		ch.conn.noteRefused(p)
		return
	}
	if p.routed {
		return
	}
	ch.conn.noteUnroutable(p)
	if p.mandatory && (p.Exchange != "" || !isReplyQueue(p.Key)) { // RabbitMQ returns no reply whose requester has gone
		ch.conn.gateway.counts.returned.Add(1)
		ch.conn.out.answer(func(dst []byte) []byte {
			m := &wire.Method{ID: wire.BasicReturn, Code: wire.NoRoute, Text: wire.NoRoute.String(), Exchange: p.Exchange, Key: p.Key}
			return wire.AppendContent(wire.AppendMethod(dst, ch.number, m), ch.number, p.Encoded, p.Body, ch.conn.frameMax)
		})
	}
}

// reserveReturns waits until the large messages that reportRoute will return have room among the deliveries. Call it without the lock.
// The output counts them itself from then on.
func (ch *channel) reserveReturns(run []*publish) (release func()) {
	var bytes int64
	for _, p := range run {
		if p.mandatory && !p.routed {
			bytes += int64(len(p.Body))
		}
	}
	if !meter.Large(bytes) {
		return func() {}
	}
	c := ch.conn
	release, err := c.gateway.server.Meter().Feed(meter.Delivers, c.inputMemory.party).Hold(c.ctx, bytes)
	if err != nil { // the connection has ended, so its output takes nothing
		return func() {}
	}
	return release
}

func isReplyQueue(name string) bool {
	return strings.HasPrefix(name, replyTo+".") && len(name) == len(randomName(replyTo+"."))
}
