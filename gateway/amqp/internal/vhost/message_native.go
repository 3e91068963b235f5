package vhost

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
)

// headerTimestamp is the header of a native message that has the property timestamp, in RFC 3339.
const headerTimestamp = "timestamp"

// textProperty is a property that a native message has as a header.
type textProperty struct {
	header string
	bit    wire.Present
	at     *string
}

func textProperties(p *wire.Properties) []textProperty {
	return []textProperty{
		{"content-type", wire.HasContentType, &p.ContentType}, {"content-encoding", wire.HasContentEncoding, &p.ContentEncoding},
		{"correlation-id", wire.HasCorrelationID, &p.CorrelationID}, {"reply-to", wire.HasReplyTo, &p.ReplyTo}, {"message-id", wire.HasMessageID, &p.MessageID},
		{"type", wire.HasType, &p.Type}, {"user-id", wire.HasUserID, &p.UserID}, {"app-id", wire.HasAppID, &p.AppID},
	}
}

// ToNative returns the message as programs with other protocols expect it. It needs Parse.
func (m *Message) ToNative() (*message.Message, error) {
	s, err := nested(m.Headers)
	if err != nil {
		return nil, wire.Errorf(wire.PreconditionFailed, "cannot publish to '%s': the header %v", m.Exchange, err)
	}
	if s.Key = m.Key; m.ttl >= 0 {
		s.TTL = max(m.ttl, shortTTL)
	}
	if _, given := s.Get(fieldPriority); m.Priority > 0 && !given {
		s.SetInt(fieldPriority, int64(m.Priority))
	}
	for _, p := range textProperties(&m.Properties) {
		if m.Has(p.bit) {
			s.SetHeader(p.header, *p.at)
		}
	}
	if m.Has(wire.HasTimestamp) {
		s.SetHeader(headerTimestamp, time.Unix(int64(m.Timestamp), 0).UTC().Format(time.RFC3339))
	}
	if err := new(message.Builder).Add(s); err != nil { // a basic.nack could not tell the reason, and the client would repeat the message
		return nil, wire.Errorf(wire.PreconditionFailed, "cannot publish to '%s': %v; headers become fields, and the routing key the key", m.Exchange, err)
	}
	s.Body = m.Body
	return s, nil
}

// nested returns a table as fields. A field cannot be void, so it leaves those out.
func nested(t wire.Table) (*message.Message, error) {
	s := new(message.Message)
	for name, v := range t.All() {
		if v.Kind == wire.KindVoid {
			continue
		}
		value, err := nativeValue(v)
		if err != nil {
			return nil, fmt.Errorf("'%s' %w", name, err)
		}
		s.Fields = append(s.Fields, message.Field{Name: name, Value: value})
	}
	return s, nil
}

func nativeValue(v wire.Value) (message.Value, error) {
	if n, ok := v.Int(); ok {
		return message.Int(n), nil
	}
	if f, ok := v.Float(); ok {
		return message.Float(f), nil
	}
	if t, ok := v.Time(); ok {
		return message.Time(t), nil
	}
	switch v.Kind {
	case wire.KindBool:
		return message.Bool(v.True()), nil
	case wire.KindString:
		return textOrBytes(v.Raw), nil
	case wire.KindBytes:
		return message.Bytes([]byte(v.Raw)), nil
	case wire.KindTable:
		s, err := nested(v.Table())
		if err != nil {
			return message.Value{}, err
		}
		return message.Nested(s), nil
	case wire.KindArray:
		return nativeArray(v)
	}
	return message.Value{}, fmt.Errorf("is of the type %v, which no field can have; send it as a string", v.Kind)
}

func nativeArray(v wire.Value) (message.Value, error) {
	var items []message.Value
	for item := range v.Items() {
		value, err := nativeValue(item)
		if err != nil {
			return value, err
		}
		if value.Kind()&message.KindArray != 0 || len(items) > 0 && value.Kind() != items[0].Kind() {
			return value, fmt.Errorf("is an array of arrays or of several types, which no field can be; its first type is %v", value.Kind())
		}
		items = append(items, value)
	}
	if len(items) > 0 {
		switch items[0].Kind() {
		case message.KindInt64:
			return message.Ints(each(items, message.Value.AsInt)), nil
		case message.KindFloat64:
			return message.Floats(each(items, message.Value.AsFloat)), nil
		case message.KindBool:
			return message.Bools(each(items, message.Value.AsBool)), nil
		case message.KindBytes:
			return message.BytesArray(each(items, message.Value.AsBytes)), nil
		case message.KindTime:
			return message.Times(each(items, message.Value.AsTime)), nil
		case message.KindMessage:
			return message.NestedArray(each(items, message.Value.AsNested)), nil
		}
	}
	return message.Strings(each(items, message.Value.AsString)), nil
}

func each[T any](items []message.Value, as func(message.Value) (T, bool)) []T {
	values := make([]T, len(items))
	for i, item := range items {
		values[i], _ = as(item)
	}
	return values
}

// fromNative is the reverse of ToNative. Headers that are no property join the table, unless a field has their name.
func fromNative(s *message.Message, endpoint string) Message {
	p := wire.Properties{Present: wire.HasDeliveryMode, DeliveryMode: 2}
	fields, known := tableFields(s), textProperties(&p)
	for _, h := range s.Headers {
		at := slices.IndexFunc(known, func(k textProperty) bool { return strings.EqualFold(k.header, h.Name) })
		stamp, err := time.Parse(time.RFC3339, h.Value)
		_, taken := s.Get(h.Name)
		switch {
		case at >= 0 && known[at].bit != wire.HasUserID && len(h.Value) <= wire.MaxShort: // only a gateway vouches for user_id
			*known[at].at, p.Present = h.Value, p.Present|known[at].bit
		case h.Name == headerTimestamp && err == nil:
			p.Timestamp, p.Present = uint64(stamp.Unix()), p.Present|wire.HasTimestamp
		case !taken:
			fields = append(fields, wire.Field{Name: h.Name, Value: wire.String(h.Value)})
		}
	}
	if len(fields) > 0 {
		p.SetHeaders(wire.NewTable(fields...))
	}
	if v, _ := s.Get(fieldPriority); v.Kind() == message.KindInt64 {
		n, _ := v.AsInt()
		p.Priority, p.Present = uint8(min(max(n, 0), 255)), p.Present|wire.HasPriority
	}
	if s.TTL > 0 {
		p.Expiration, p.Present = strconv.FormatInt(min(s.TTL, maxTTL).Milliseconds(), 10), p.Present|wire.HasExpiration
	}
	key := s.Key
	for len(key) > wire.MaxShort || !utf8.ValidString(key) {
		key = key[:len(key)-1]
	}
	return Message{Exchange: topology.NativePrefix + endpoint, Key: key, Encoded: p.Encode(), Body: s.Body}
}

func tableFields(s *message.Message) (fields []wire.Field) {
	for _, f := range s.Fields {
		fields = append(fields, wire.Field{Name: f.Name, Value: wireValue(f.Value)})
	}
	return fields
}

func wireValue(v message.Value) wire.Value {
	bytes := func(b []byte) wire.Value { return wire.Value{Kind: wire.KindBytes, Raw: string(b)} }
	table := func(s *message.Message) wire.Value { return wire.Nested(wire.NewTable(tableFields(s)...)) }
	switch v.Kind() &^ message.KindArray {
	case message.KindInt64:
		return oneOrMany(v.AsInt, v.AsInts, wire.Int)
	case message.KindFloat64:
		return oneOrMany(v.AsFloat, v.AsFloats, wire.Float)
	case message.KindBool:
		return oneOrMany(v.AsBool, v.AsBools, wire.Bool)
	case message.KindBytes:
		return oneOrMany(v.AsBytes, v.AsBytesArray, bytes)
	case message.KindTime:
		return oneOrMany(v.AsTime, v.AsTimes, wire.Time)
	case message.KindMessage:
		return oneOrMany(v.AsNested, v.AsNestedArray, table)
	}
	return oneOrMany(v.AsString, v.AsStrings, wire.String)
}

func oneOrMany[T any](one func() (T, bool), many func() ([]T, bool), convert func(T) wire.Value) wire.Value {
	if v, ok := one(); ok {
		return convert(v)
	}
	all, _ := many()
	items := make([]wire.Value, len(all))
	for i, v := range all {
		items[i] = convert(v)
	}
	return wire.Array(items...)
}
