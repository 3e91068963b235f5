package amqp

import (
	"strings"

	"github.com/perdure/perdure/gateway/amqp/internal/wire"
)

// tellRoute counts a publish that has its outcome, and returns it to the client if it is mandatory and had no route.
func (l *lane) tellRoute(p *publish) {
	if p.err != nil || p.refused {
		l.c.door.counts.refused.Add(1)
		return
	}
	if p.routed {
		return
	}
	l.c.door.counts.unroutable.Add(1)
	if p.mandatory && (p.Exchange != "" || !isReplyQueue(p.Key)) { // RabbitMQ returns no reply whose requester has gone
		l.c.door.counts.returned.Add(1)
		l.c.out.answer(func(dst []byte) []byte {
			m := &wire.Method{ID: wire.BasicReturn, Code: wire.NoRoute, Text: wire.NoRoute.String(), Exchange: p.Exchange, Key: p.Key}
			return wire.AppendContent(wire.AppendMethod(dst, l.number, m), l.number, p.Encoded, p.Body, l.c.frameMax)
		})
	}
}

func isReplyQueue(name string) bool {
	return strings.HasPrefix(name, replyTo+".") && len(name) == len(randomName(replyTo+"."))
}
