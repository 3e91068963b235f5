package messagecmd

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// readable is a message that was received or read.
type readable interface {
	ID() message.ID
	Stamp() time.Time
	DeliveryCount() int
	FailedDeliveries() int
	Message() (message.Message, error)
}

// printMessage prints a message as text: id, headers, fields, body, and whether it may have been
// delivered before.
func printMessage[M readable](w io.Writer, d M) error {
	m, err := d.Message()
	if err != nil {
		return fmt.Errorf("message %v: %w", d.ID(), err)
	}
	var b strings.Builder
	b.WriteString(d.ID().String())
	if len(m.Headers) > 0 {
		b.WriteString("  [")
		for i, h := range m.Headers {
			if i > 0 {
				b.WriteByte(' ')
			}
			b.WriteString(usertext.Shown(h.Name + "=" + h.Value))
		}
		b.WriteByte(']')
	}
	if e := amqpview.Decode(&m); e != nil {
		b.WriteString("  " + usertext.Shown(e.String()))
	} else if len(m.Fields) > 0 {
		b.WriteString("  " + usertext.Shown(string(m.AppendJSON(nil))))
	}
	if len(m.Body) > 0 {
		b.WriteString("  " + usertext.Shown(string(m.Body)))
	}
	switch n := d.DeliveryCount(); {
	case n == 0:
	case n == d.FailedDeliveries():
		fmt.Fprintf(&b, "  (delivered before: %d)", n)
	default: // an earlier leader may have sent the message
		fmt.Fprintf(&b, "  (may have been delivered before: %d)", n)
	}
	b.WriteByte('\n')
	_, err = io.WriteString(w, b.String())
	return err
}

// MessageView is a message in the output of `sub -o json`. If a body is not UTF-8, it is in
// body_base64, and body is null.
type MessageView struct {
	Durables  []string        `json:"durables,omitempty"` // the one that delivered it, if sub has several
	ID        uint64          `json:"id"`
	Stamp     time.Time       `json:"stamp"`
	Count     int             `json:"count"`
	Key       string          `json:"key,omitempty"`
	TTL       string          `json:"ttl,omitempty"`
	DeliverAt *time.Time      `json:"deliver_at,omitempty"`
	DueAt     *time.Time      `json:"due_at,omitempty"` // of browse: the real end of a delay that has moved
	Typed     json.RawMessage `json:"typed,omitempty"`
	Fields    json.RawMessage `json:"fields"`
	Headers   json.RawMessage `json:"headers"`
	Body      *string         `json:"body"`
	Bytes     []byte          `json:"body_base64,omitempty"`
	Version   client.Version  `json:"version,omitzero"` // of a key

	AMQP *amqpview.Envelope `json:"amqp,omitempty"` // decodes the fields of a message of a queue
}

func printMessageJSON[M readable](w io.Writer, d M) error {
	m, err := d.Message()
	if err != nil {
		return fmt.Errorf("message %v: %w", d.ID(), err)
	}
	return cli.WriteJSONLine(w, newMessageView(d.ID(), d.Stamp(), d.DeliveryCount(), &m))
}

func newMessageView(id message.ID, stamp time.Time, count int, m *message.Message) MessageView {
	v := MessageView{
		ID: uint64(id), Stamp: stamp.UTC(), Count: count, Key: m.Key,
		Typed: m.AppendTypes(nil), Fields: m.AppendJSON(nil), Headers: message.AppendHeaders(nil, m.Headers), AMQP: amqpview.Decode(m),
	}
	if m.TTL != 0 {
		v.TTL = m.TTL.String()
	}
	if !m.DeliverAt.IsZero() {
		v.DeliverAt = new(m.DeliverAt.UTC())
	}
	if utf8.Valid(m.Body) {
		v.Body = new(string(m.Body))
	} else {
		v.Bytes = m.Body
	}
	return v
}
