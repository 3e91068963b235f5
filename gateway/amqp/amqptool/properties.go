package amqptool

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// maxProperties bounds the encoded properties and headers. They must fit into one frame of a consumer.
const maxProperties = 64 << 10

// ParseObject reads the JSON of headers or properties. It keeps each number exact, as a json.Number.
func ParseObject(text string) (map[string]any, error) {
	if len(text) > maxProperties {
		return nil, fmt.Errorf("it has %d bytes, and may have %d", len(text), maxProperties)
	}
	var object map[string]any
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if !json.Valid([]byte(text)) || d.Decode(&object) != nil || object == nil {
		return nil, errors.New(`it is not a JSON object, such as {"type":"order"}`)
	}
	return object, nil
}

// encodeProperties returns properties and headers as a content header has them. The delivery mode is 2 unless given.
func encodeProperties(properties, headers map[string]any) (string, error) {
	p := wire.Properties{Present: wire.HasDeliveryMode, DeliveryMode: 2}
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		if err := setProperty(&p, name, properties[name]); err != nil {
			return "", invalidf("property %.40q: %v", name, err)
		}
	}
	if len(headers) > 0 {
		table, err := encodeValue(headers, wire.MaxDepth)
		if err != nil {
			return "", invalidf("headers: %v", err)
		}
		p.SetHeaders(table.Table())
	}
	encoded := p.Encode()
	if len(encoded) > maxProperties {
		return "", invalidf("the properties and headers take %d bytes, and may take %d", len(encoded), maxProperties)
	}
	return encoded, nil
}

func setProperty(p *wire.Properties, name string, value any) error {
	text, ok := value.(string)
	if n, isNumber := value.(json.Number); isNumber {
		text, ok = n.String(), true
	}
	if !ok || len(text) > wire.MaxShort {
		return fmt.Errorf("it must be a number, or a text of at most %d bytes", wire.MaxShort)
	}
	n, notNumber := strconv.ParseUint(text, 10, 64)
	switch name {
	case "user_id":
		return errors.New("only an AMQP client can send it, because its server vouches for it; leave it out")
	case "delivery_mode":
		if n != 1 && n != 2 {
			return errors.New("it must be 1 or 2")
		}
		p.DeliveryMode = uint8(n)
	case "priority":
		if notNumber != nil || n > 255 {
			return errors.New("it must be a number from 0 to 255")
		}
		p.Priority, p.Present = uint8(n), p.Present|wire.HasPriority
	case "timestamp":
		if at, err := time.Parse(time.RFC3339, text); err == nil && at.Unix() >= 0 {
			n = uint64(at.Unix())
		} else if notNumber != nil {
			return errors.New("it must be a time, such as 2026-03-04T10:00:00Z, or the seconds since 1970")
		}
		p.Timestamp, p.Present = n, p.Present|wire.HasTimestamp
	default:
		names := []string{"delivery_mode", "priority", "timestamp"}
		for _, t := range amqpview.TextProperties(p) {
			if t.Name == name {
				*t.Value, p.Present = text, p.Present|t.Bit
				return nil
			}
			names = append(names, t.Name)
		}
		slices.Sort(names)
		return fmt.Errorf("AMQP has no such property; send it as a header, or use one of %s", strings.Join(names, ", "))
	}
	return nil
}

// encodeValue converts a value of ParseObject, which may have so many levels.
func encodeValue(value any, levels int) (wire.Value, error) {
	switch v := value.(type) {
	case nil:
		return wire.Value{Kind: wire.KindVoid}, nil
	case bool:
		return wire.Bool(v), nil
	case string:
		return wire.String(v), nil
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return wire.Int(n), nil
		}
		if f, err := v.Float64(); err == nil && strings.ContainsAny(v.String(), ".eE") {
			return wire.Float(f), nil
		}
		return wire.Value{}, fmt.Errorf("the number %.40s does not fit into 64 bits; send it as a text", v)
	}
	if levels == 0 {
		return wire.Value{}, fmt.Errorf("they may have %d levels", wire.MaxDepth)
	}
	switch v := value.(type) {
	case []any:
		var items []wire.Value
		for _, item := range v {
			encoded, err := encodeValue(item, levels-1)
			if err != nil {
				return encoded, err
			}
			items = append(items, encoded)
		}
		return wire.Array(items...), nil
	case map[string]any:
		var fields []wire.Field
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if len(name) > wire.MaxShort {
				return wire.Value{}, fmt.Errorf("the name %.40q has more than %d bytes", name, wire.MaxShort)
			}
			encoded, err := encodeValue(v[name], levels-1)
			if err != nil {
				return encoded, err
			}
			fields = append(fields, wire.Field{Name: name, Value: encoded})
		}
		return wire.Nested(wire.NewTable(fields...)), nil
	}
	return wire.Value{}, fmt.Errorf("JSON has no value of the type %T", value)
}
