package amqpview

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
)

// maxDeaths bounds Envelope.Deaths. A client can send any x-death, and the headers have all of it.
const maxDeaths = 64

// maxEncoded is twice the largest frame. A gateway has not stored larger properties, and their JSON could take much memory.
const maxEncoded = 256 << 10

// Envelope is all of an AMQP message but its body, for people.
type Envelope struct {
	Exchange   string          `json:"exchange"`
	RoutingKey string          `json:"routing_key"`
	Properties map[string]any  `json:"properties"` // those that the message has, without the headers
	Headers    json.RawMessage `json:"headers" types:"object string"`
	Deaths     []Death         `json:"deaths,omitempty"` // the newest first
}

// Death is an entry of the header x-death.
type Death struct {
	Queue       string   `json:"queue"`
	Reason      string   `json:"reason"`
	Count       int64    `json:"count"`
	Time        string   `json:"time,omitempty"` // of the first death with this queue and reason, in RFC 3339
	Exchange    string   `json:"exchange"`
	RoutingKeys []string `json:"routing_keys"`
}

// TextProperty is a property whose value is a text.
type TextProperty struct {
	Name  string
	Bit   wire.Present
	Value *string
}

// TextProperties returns those of p, with the names that RabbitMQ's tools use.
func TextProperties(p *wire.Properties) []TextProperty {
	return []TextProperty{
		{"app_id", wire.HasAppID, &p.AppID}, {"cluster_id", wire.HasClusterID, &p.ClusterID},
		{"content_encoding", wire.HasContentEncoding, &p.ContentEncoding}, {"content_type", wire.HasContentType, &p.ContentType},
		{"correlation_id", wire.HasCorrelationID, &p.CorrelationID}, {"expiration", wire.HasExpiration, &p.Expiration},
		{"message_id", wire.HasMessageID, &p.MessageID}, {"reply_to", wire.HasReplyTo, &p.ReplyTo},
		{"type", wire.HasType, &p.Type}, {"user_id", wire.HasUserID, &p.UserID},
	}
}

// Decode returns the envelope of a message that a gateway has stored, and nil for any other message.
func Decode(m *message.Message) *Envelope {
	e, headers := open(m)
	if e != nil {
		e.Headers, e.Deaths = AppendJSON(nil, wire.Nested(headers)), Deaths(headers)
	}
	return e
}

// open is Decode, but leaves the headers encoded.
func open(m *message.Message) (*Envelope, wire.Table) {
	field, _ := m.Get("properties")
	encoded, hasProperties := field.AsBytes()
	exchange, hasExchange := m.Get("exchange")
	key, hasKey := m.Get("routing_key")
	var p wire.Properties
	if !hasProperties || !hasExchange || !hasKey || len(encoded) > maxEncoded || wire.ParseProperties(string(encoded), &p) != nil {
		return nil, ""
	}
	e := &Envelope{Exchange: fieldText(exchange), RoutingKey: fieldText(key), Properties: map[string]any{}}
	for _, t := range TextProperties(&p) {
		if p.Has(t.Bit) {
			e.Properties[t.Name] = *t.Value
		}
	}
	if p.Has(wire.HasDeliveryMode) {
		e.Properties["delivery_mode"] = p.DeliveryMode
	}
	if p.Has(wire.HasPriority) {
		e.Properties["priority"] = p.Priority
	}
	const year10000 = 253402300800
	if p.Timestamp >= year10000 { // some programs send milliseconds
		e.Properties["timestamp"] = p.Timestamp
	} else if p.Has(wire.HasTimestamp) {
		e.Properties["timestamp"] = time.Unix(int64(p.Timestamp), 0).UTC().Format(time.RFC3339)
	}
	return e, p.Headers
}

func fieldText(v message.Value) string {
	if b, ok := v.AsBytes(); ok {
		return string(b)
	}
	s, _ := v.AsString()
	return s
}

// Deaths returns the entries of x-death that name a queue.
func Deaths(headers wire.Table) (deaths []Death) {
	for entry := range headers.Get("x-death").Items() {
		t := entry.Table()
		d := Death{RoutingKeys: append([]string{}, t.Get("routing-keys").Texts()...)}
		d.Queue, _ = t.Get("queue").Plain().Text()
		d.Reason, _ = t.Get("reason").Plain().Text()
		d.Exchange, _ = t.Get("exchange").Plain().Text()
		d.Count, _ = t.Get("count").Int()
		if at, ok := t.Get("time").Time(); ok {
			d.Time = at.Format(time.RFC3339)
		}
		if d.Queue != "" && len(deaths) < maxDeaths {
			deaths = append(deaths, d)
		}
	}
	return deaths
}

// AppendJSON appends a value as JSON. A time becomes a text, and bytes that are not UTF-8 become {"base64": TEXT}.
func AppendJSON(dst []byte, v wire.Value) []byte {
	v = v.Plain()
	switch v.Kind {
	case wire.KindVoid:
		return append(dst, "null"...)
	case wire.KindBool, wire.KindLong, wire.KindDecimal:
		return append(dst, v.String()...)
	case wire.KindDouble:
		if f, _ := v.Float(); math.IsNaN(f) || math.IsInf(f, 0) {
			break
		}
		if !strings.ContainsAny(v.String(), ".e") {
			return append(dst, v.String()+".0"...)
		}
		return append(dst, v.String()...)
	case wire.KindArray:
		dst = append(dst, '[')
		for item := range v.Items() {
			dst = append(AppendJSON(dst, item), ',')
		}
		return append(bytes.TrimSuffix(dst, []byte(",")), ']')
	case wire.KindTable:
		dst = append(dst, '{')
		seen := map[string]bool{} // of equal names, the first one counts
		for name, item := range v.Table().All() {
			if !seen[name] {
				seen[name] = true
				dst = append(message.AppendText(dst, strings.ToValidUTF8(name, "\uFFFD")), ':')
				dst = append(AppendJSON(dst, item), ',')
			}
		}
		return append(bytes.TrimSuffix(dst, []byte(",")), '}')
	}
	if !utf8.ValidString(v.String()) {
		return fmt.Appendf(dst, `{"base64":%q}`, base64.StdEncoding.EncodeToString([]byte(v.Raw)))
	}
	return message.AppendText(dst, v.String())
}

// Contains reports whether a message of a queue has a text, which is in lower case. It looks at the body, the exchange, the routing key,
// the values of the properties, and the headers. It ignores how a gateway has stored them, because a search also chooses what a move takes.
func Contains(m *message.Message, text []byte) bool {
	if len(text) == 0 || bytes.Contains(bytes.ToLower(m.Body), text) {
		return true
	}
	if e, headers := open(m); e != nil {
		return e.contains(headers, text)
	}
	return anyContains(text, m.Key, string(m.AppendJSON(nil)), string(message.AppendHeaders(nil, m.Headers)))
}

// EnvelopeContains is Contains for the envelope alone. It reports false for a message without one.
func EnvelopeContains(m *message.Message, text []byte) bool {
	e, headers := open(m)
	return e != nil && e.contains(headers, text)
}

func (e *Envelope) contains(headers wire.Table, text []byte) bool {
	parts := []string{e.Exchange, e.RoutingKey, wire.Nested(headers).String()}
	if bytes.ContainsAny(text, `"\`) { // the user has copied it from JSON
		parts = append(parts, string(AppendJSON(nil, wire.Nested(headers))))
	}
	for _, v := range e.Properties {
		parts = append(parts, fmt.Sprint(v))
	}
	return anyContains(text, parts...)
}

func anyContains(text []byte, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(strings.ToLower(part), string(text)) })
}

// String returns the envelope as one line of JSON, without the deaths, which its headers have too.
func (e *Envelope) String() string {
	short := *e
	short.Deaths = nil
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(&short) // it has only plain values
	return strings.TrimSpace(text.String())
}
