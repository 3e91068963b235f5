package httpjson

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
	"github.com/perdure/perdure/realm"
)

// Record is the kind of a message in a request. It takes other keys, because a browsed message can be published again.
var Record = Kind{ParseMessage, Schema{
	"title": "NewMessage", "type": "object", "additionalProperties": true,
	"properties": map[string]Schema{
		"key":         Text.Schema,
		"ttl":         {"type": "string", "description": "A duration, such as 1h30m."},
		"deliver_at":  {"type": "string", "format": "date-time"},
		"fields":      {"type": []string{"object", "string"}, "additionalProperties": true, "description": "An object, or a string with its JSON."},
		"headers":     {"type": "object", "additionalProperties": Text.Schema},
		"body":        {"description": "A text. Another value is stored as its JSON."},
		"body_base64": {"type": "string", "contentEncoding": "base64"},
	},
	"examples": []any{Schema{"key": "ada", "fields": Schema{"table": 7}, "body": "one pizza"}},
}}

// ParseMessage reads a message as message.FromRecord does. Its fields may also be a string with their JSON.
// But deliver_at needs an offset, because the caller's time zone is not known. And a field must not lose digits.
func ParseMessage(raw json.RawMessage) (any, error) {
	if m := onlyBody(raw); m != nil {
		return m, nil
	}
	m, err := parseRecord(raw)
	if err != nil {
		return nil, err
	}
	if m.DeliverAt.IsZero() {
		return m, nil
	}
	members, _ := Members(raw) // parseRecord has read the object
	if given := members["deliver_at"]; given != nil {
		if _, problem := message.ParseTimeIn(Literal(given), nil); problem != "" {
			return nil, fmt.Errorf("deliver_at: %s", problem)
		}
	}
	return m, nil
}

func parseRecord(raw json.RawMessage) (*message.Message, error) {
	if m, err := message.FromRecord(raw); err == nil {
		return m, exactFields(m, raw)
	}
	members, err := Members(raw)
	if err != nil {
		return nil, fmt.Errorf("it is not a JSON object: %w", err)
	}
	if string(members["truncated"]) == "true" {
		return nil, errors.New("it is truncated; browse with a larger max_body")
	}
	delete(members, "body_bytes") // of a message that was browsed
	if fields := members["fields"]; len(fields) > 0 && fields[0] == '"' {
		text, err := Exact(fields)
		if err != nil {
			return nil, fmt.Errorf("fields: %w", err)
		}
		if members["fields"] = json.RawMessage(text); !json.Valid(members["fields"]) {
			return nil, errors.New(`fields is not a JSON object, such as {"origin":"LAS"}`)
		}
	}
	if given := members["ttl"]; given != nil && string(given) != "null" {
		ttl, err := ParseTTL(given)
		if err != nil {
			return nil, fmt.Errorf("ttl: %w", err)
		}
		members["ttl"] = message.AppendText(nil, ttl.(time.Duration).String())
	}
	if headers := members["headers"]; headers != nil {
		members["headers"] = headersAsText(headers)
	}
	record := []byte{'{'} // json.Marshal would change the text of a body that is JSON
	for i, name := range slices.Sorted(maps.Keys(members)) {
		if i > 0 {
			record = append(record, ',')
		}
		record = append(append(message.AppendText(record, name), ':'), members[name]...)
	}
	record = append(record, '}')
	m, err := message.FromRecord(record)
	if err == nil {
		return m, exactFields(m, record)
	}
	problem := place.ReplaceAllString(Plain(err), "")
	_, ofFields := message.FromTyped(members["fields"])
	if errors.Is(err, message.ErrForeign) || members["fields"] != nil && ofFields != nil {
		return nil, fmt.Errorf(`%s; any JSON can be published as a body: {"body": {...}}`, problem)
	}
	return nil, errors.New(problem)
}

// exactFields returns an error if a field of m has lost digits of its record.
func exactFields(m *message.Message, record []byte) error {
	if len(m.Fields) == 0 {
		return nil
	}
	if _, err := portable.ExactRecord(record); err != nil {
		return fmt.Errorf("fields: %s", Plain(err))
	}
	return nil
}

// headersAsText puts the numbers and truth values of headers in quotes, as they are written. It leaves all else to the parser of messages.
func headersAsText(raw json.RawMessage) json.RawMessage {
	if raw[0] != '{' {
		return raw
	}
	out, isKey := []byte{'{'}, true
	for part := range parts(raw) {
		if !isKey {
			out = append(out, ':')
		} else if len(out) > 1 {
			out = append(out, ',')
		}
		if isKey = !isKey; strings.IndexByte(`"{[n`, part[0]) < 0 {
			part = message.AppendText(nil, string(part))
		}
		out = append(out, part...)
	}
	return append(out, '}')
}

// place is the beginning of an error of message.FromRecord. It counts the bytes of a record that the caller has not sent.
var place = regexp.MustCompile(`^bad JSON: at byte \d+[,:] `)

// ParseTTL returns a time.Duration above 0. It accepts the units of all other durations.
func ParseTTL(raw json.RawMessage) (any, error) {
	ttl, err := realm.ParseDuration(Literal(raw))
	if err != nil || ttl <= 0 {
		return nil, fmt.Errorf("%.40q is not a duration above 0, such as 30s", Literal(raw))
	}
	return ttl, nil
}

// IDText returns an id as answers have it.
func IDText(id message.ID) string { return strconv.FormatUint(uint64(id), 10) }

// Message is a message in an answer.
type Message struct {
	Key        string          `json:"key,omitempty"`
	TTL        string          `json:"ttl,omitempty"`
	DeliverAt  time.Time       `json:"deliver_at,omitzero"`
	Fields     json.RawMessage `json:"fields" types:"object string"`
	Headers    json.RawMessage `json:"headers" types:"object"`
	Body       *string         `json:"body"` // nil if it is not UTF-8
	BodyBase64 []byte          `json:"body_base64,omitempty"`
}

// Content is what a page shows of a message.
type Content struct {
	Message
	BodyBytes int  `json:"body_bytes"`
	Truncated bool `json:"truncated,omitempty"`

	AMQP *amqpview.Envelope `json:"amqp,omitempty"` // decodes the fields of a message of a queue
}

// Whole converts a message as the parameter fields says.
func (p Params) Whole(m *message.Message) Message { return p.cut(m, math.MaxInt, math.MaxInt).Message }

// Show converts a message as the parameters max_body and fields say.
func (p Params) Show(m *message.Message) Content {
	c := p.cut(m, ValueOr(p, "max_body", DefaultShown), MaxShown)
	c.AMQP = amqpview.Decode(m)
	if c.AMQP != nil && p.Text("fields") == "text" {
		c.AMQP.Headers = message.AppendText(nil, string(c.AMQP.Headers))
	}
	return c
}

// cut converts a message. It shortens a body of more than body bytes, and omits fields and headers of more than rest.
func (p Params) cut(m *message.Message, body, rest int) Content {
	c := Content{BodyBytes: len(m.Body)}
	c.Message = Message{Key: m.Key, DeliverAt: m.DeliverAt.UTC(), Fields: m.AppendTyped(nil), Headers: message.AppendHeaders(nil, m.Headers)}
	if m.TTL != 0 {
		c.TTL = m.TTL.String()
	}
	for _, part := range []*json.RawMessage{&c.Fields, &c.Headers} {
		if len(*part) > rest {
			*part, c.Truncated = json.RawMessage("{}"), true
		}
	}
	if p.Text("fields") == "text" {
		c.Fields = message.AppendText(nil, string(c.Fields))
	}
	end, isText := min(len(m.Body), body), utf8.Valid(m.Body)
	c.Truncated = c.Truncated || end < len(m.Body)
	if !isText {
		c.BodyBase64 = m.Body[:end]
		return c
	}
	for end < len(m.Body) && !utf8.RuneStart(m.Body[end]) {
		end--
	}
	c.Body = new(string(m.Body[:end]))
	return c
}

// LineageText returns a lineage as answers have it.
func LineageText(lineage uint64) string { return fmt.Sprintf("%016x", lineage) }
