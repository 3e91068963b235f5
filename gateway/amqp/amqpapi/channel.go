package amqpapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// channel is the only channel of a request's own connection to the gateway. One goroutine uses it.
type channel struct {
	c    *call
	pipe *amqp.Pipe
}

// openChannel connects to a virtual host. The caller has found it current, so a cluster that has stopped gives a clear refusal.
func (c *call) openChannel(h *vhost.Host) (*channel, error) {
	if err := c.hold(clientBytes); err != nil {
		return nil, err
	}
	c.pipe = c.gateway.Connect(c.ctx, c.who, c.userID(), h.Name)
	ch := &channel{c, c.pipe}
	context.AfterFunc(c.ctx, func() { _ = ch.pipe.Close() }) // it cannot fail
	_, err := ch.next()
	if err == nil {
		_, err = ch.ask(&wire.Method{ID: wire.ChannelOpen})
	}
	if err != nil {
		return nil, unavailable(h.Name, err)
	}
	return ch, nil
}

// commitMoves sends methods that change a virtual host, and waits for the answer to each.
func (c *call) carryOut(h *vhost.Host, methods ...*wire.Method) error {
	ch, err := c.openChannel(h)
	if err != nil {
		return err
	}
	for _, m := range methods {
		if _, err := ch.ask(m); err != nil {
			return ch.outcome(err)
		}
	}
	return nil
}

// outcome returns the error of a change. Only the refusal of its method proves that it has had no effect.
func (ch *channel) outcome(err error) error {
	if e, ok := errors.AsType[*wire.Error](err); ok && (e.Code.Soft() || e.Code == wire.NotImplemented || e.Code == wire.CommandInvalid) {
		return cmp.Or(ch.pipe.Failure(), err)
	}
	return undecided(err)
}

func (ch *channel) write(frames []byte) {
	_, _ = ch.pipe.Write(frames) // the next read has the reason
}

func (ch *channel) send(m *wire.Method) { ch.write(wire.AppendMethod(nil, 1, m)) }

func (ch *channel) ask(m *wire.Method) (*wire.Method, error) {
	ch.send(m)
	return ch.next()
}

var errNoAnswer = errors.New("no answer has come in time; the store may be full or read-only, its cluster may have no leader, " +
	"or large messages may wait for memory")

// frame returns the payload of the next frame of a type. It skips the others.
func (ch *channel) frame(kind byte) ([]byte, error) {
	for {
		var first [wire.HeadSize]byte
		if _, err := io.ReadFull(ch.pipe, first[:]); err != nil {
			return nil, errNoAnswer
		}
		head := wire.ParseHead(first[:])
		rest := make([]byte, head.Size+1)
		if _, err := io.ReadFull(ch.pipe, rest); err != nil {
			return nil, errNoAnswer
		}
		if head.Type == kind {
			return rest[:head.Size], nil
		}
	}
}

// next returns the next method. A close becomes an error.
func (ch *channel) next() (*wire.Method, error) {
	payload, err := ch.frame(wire.FrameMethod)
	if err != nil {
		return nil, err
	}
	m := new(wire.Method)
	if err := wire.ParseMethod(string(payload), m); err != nil {
		return nil, err
	}
	if m.ID == wire.ChannelClose || m.ID == wire.ConnectionClose {
		return nil, &wire.Error{Code: m.Code, Text: strings.TrimPrefix(m.Text, m.Code.String()+" - ")}
	}
	return m, nil
}

// content is a message, perhaps without the end of its body.
type content struct {
	properties wire.Properties
	size       uint64
	body       []byte
}

// content reads the message behind basic.get-ok, with at most so many bytes of its body.
func (ch *channel) content(most uint64) (*content, error) {
	header, err := ch.frame(wire.FrameHeader)
	if err != nil {
		return nil, err
	}
	size, properties, err := wire.ParseHeader(string(header))
	if err != nil {
		return nil, err
	}
	most = min(most, size)
	const copies = 8 // the bytes, their text, and six for a control character in JSON
	if err := ch.c.held.Hold(ch.c.ctx, ch.c.bytes+copies*(int64(most)+int64(len(header)))); err != nil {
		return nil, err
	}
	m := &content{size: size, body: make([]byte, most)}
	for filled := 0; filled < len(m.body); {
		part, err := ch.frame(wire.FrameBody)
		if err != nil {
			return nil, err
		}
		filled += copy(m.body[filled:], part)
	}
	return m, wire.ParseProperties(properties, &m.properties)
}
