package amqpapi

import (
	"cmp"
	"encoding/base64"
	"errors"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/wire"
)

func publish(c *call) (any, error) {
	b := c.readBody(c.vhost.MaxMessageSize/3*4 + maxBody)
	b.require("routing_key", "payload")
	m := &wire.Method{ID: wire.BasicPublish, Exchange: c.names["exchange"], Key: b.short("routing_key"), Mandatory: true}
	payload := []byte(b.text("payload"))
	if b.choice("payload_encoding", "string", "base64") == "base64" {
		decoded, err := base64.StdEncoding.AppendDecode(nil, payload)
		if err != nil {
			b.failf("payload", "%v", err)
		}
		payload = decoded
	}
	given := b.members("properties")
	if list, isList := given["headers"].([]any); isList && len(list) == 0 { // PHP writes an empty object so
		delete(given, "headers")
	}
	properties, err := amqptool.EncodeForGateway(given)
	if err := cmp.Or(b.err, err); err != nil {
		return nil, err
	}
	return c.publishFrames(wire.AppendContent(wire.AppendMethod(nil, 1, m), 1, properties, payload, amqp.PipeFrame))
}

func (c *call) publishFrames(frames []byte) (any, error) {
	h, err := c.current(c.vhost.Name)
	if err != nil {
		return nil, err
	}
	ch, err := c.openChannel(h)
	if err != nil {
		return nil, err
	}
	ch.send(&wire.Method{ID: wire.ConfirmSelect, NoWait: true})
	ch.write(frames)
	routed := true
	for {
		switch answer, err := ch.next(); {
		case err != nil:
			return nil, ch.outcome(err)
		case answer.ID == wire.BasicReturn:
			routed = false
		case answer.ID == wire.BasicAck:
			return object{{"routed", routed}}, nil
		case answer.ID == wire.BasicNack:
			return nil, invalidf("the message is not confirmed, though some queues may have it; check the limits of the queues, and perdure status")
		}
	}
}

// getMessages writes each message as it comes, and settles all after the last one. So a caller that disconnects early loses none.
func getMessages(c *call) (any, error) {
	b := c.readBody(maxBody)
	b.require("ackmode", "count")
	mode := b.choice("ackmode", "ack_requeue_true", "ack_requeue_false", "reject_requeue_true", "reject_requeue_false")
	count, most := min(b.number("count", 0, 0), mostGot), b.number("truncate", 0, math.MaxInt64)
	asText := b.choice("encoding", "auto", "base64") == "auto"
	if b.err != nil {
		return nil, b.err
	}
	h, err := c.current(c.vhost.Name)
	if err != nil {
		return nil, err
	}
	ch, err := c.openChannel(h)
	if err != nil {
		return nil, err
	}
	var last uint64 // the tag of the last message that the caller has got
	before := "["
	for began := time.Now(); count > 0 && time.Since(began) < getTime; count-- {
		tag, row, err := ch.get(uint64(most), asText)
		if err != nil && last == 0 {
			return nil, err
		}
		if row == nil {
			break
		}
		if c.writePart(appendJSON([]byte(before), row)) != nil {
			return answered{}, nil
		}
		last, before = tag, ","
	}
	if last == 0 {
		return listing{}, nil
	}
	settlement := &wire.Method{ID: wire.BasicNack, Tag: last, Multiple: true, Requeue: strings.HasSuffix(mode, "_true")}
	if mode == "ack_requeue_false" {
		settlement.ID = wire.BasicAck
	}
	ch.send(settlement)
	_, _ = ch.ask(&wire.Method{ID: wire.ChannelClose, Code: wire.Success}) // after a failure, the messages come again
	_ = c.writePart([]byte("]"))                                           // the caller may have disconnected
	return answered{}, nil
}

// get takes a message of the queue in the path. The row is nil if there is none.
func (ch *channel) get(most uint64, asText bool) (tag uint64, row object, _ error) {
	got, err := ch.ask(&wire.Method{ID: wire.BasicGet, Queue: ch.c.names["queue"]})
	if errors.Is(err, errNoAnswer) {
		return 0, nil, unavailable(ch.c.vhost.Name, err) // nothing is settled, so the queue keeps the message
	}
	if err != nil {
		return 0, nil, ch.outcome(err)
	}
	if got.ID != wire.BasicGetOK {
		return 0, nil, nil
	}
	m, err := ch.content(most)
	if err != nil {
		return 0, nil, unavailable(ch.c.vhost.Name, err)
	}
	row = object{
		{"exchange", got.Exchange}, {"routing_key", got.Key}, {"redelivered", got.Redelivered}, {"message_count", uint64(got.Messages)},
		{"properties", propertiesRow(&m.properties)}, {"payload_bytes", m.size},
	}
	if asText && utf8.Valid(m.body) {
		return got.Tag, append(row, member{"payload", string(m.body)}, member{"payload_encoding", "string"}), nil
	}
	return got.Tag, append(row, member{"payload", base64.StdEncoding.EncodeToString(m.body)}, member{"payload_encoding", "base64"}), nil
}

func propertiesRow(p *wire.Properties) (row object) {
	add := func(bit wire.Present, name string, value any) {
		if p.Has(bit) {
			row = append(row, member{name, value})
		}
	}
	for _, t := range amqpview.TextProperties(p) {
		add(t.Bit, t.Name, *t.Value)
	}
	add(wire.HasDeliveryMode, "delivery_mode", int(p.DeliveryMode))
	add(wire.HasPriority, "priority", int(p.Priority))
	add(wire.HasTimestamp, "timestamp", p.Timestamp)
	add(wire.HasHeaders, "headers", p.Headers)
	return row
}
