package amqpview

import (
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
)

func storedWith(properties string) *message.Message {
	return &message.Message{Fields: []message.Field{
		{Name: "exchange", Value: message.String("")}, {Name: "routing_key", Value: message.String("key")},
		{Name: "properties", Value: message.Bytes([]byte(properties))},
	}}
}

func oddProperties() string {
	values := wire.Array(wire.Int(math.MinInt64), wire.Float(2), wire.Float(math.NaN()), wire.Value{Kind: wire.KindDecimal, Raw: "\x02\x00\x00\x00\x7b"},
		wire.Time(time.Unix(0, 0)), wire.String("\xff"), wire.String("<b>,"), wire.Value{Kind: wire.KindVoid}, wire.Array(), wire.Nested(""))
	p := wire.Properties{Present: wire.HasTimestamp | wire.HasType, Timestamp: 1700000000000}
	p.SetHeaders(wire.NewTable(wire.Field{Name: "x-death", Value: values}, wire.Field{Name: "x-death", Value: wire.Int(1)}))
	return p.Encode()
}

func TestDecodeOddValues(t *testing.T) {
	const want = `{"exchange":"","routing_key":"key","properties":{"timestamp":1700000000000,"type":""},` +
		`"headers":{"x-death":[-9223372036854775808,2.0,"NaN",123e-2,"1970-01-01T00:00:00Z",{"base64":"/w=="},"<b>,",null,[],{}]}}`
	if e := Decode(storedWith(oddProperties())); e.String() != want || e.Deaths != nil {
		t.Errorf("got %v with %v", e, e.Deaths)
	}
	if Decode(storedWith("x")) != nil || Decode(new(message.Message)) != nil {
		t.Error("a message of another protocol has an envelope")
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(oddProperties())
	f.Fuzz(func(t *testing.T, properties string) {
		Contains(storedWith(properties), []byte(`"`))
		if _, err := json.Marshal(Decode(storedWith(properties))); err != nil {
			t.Error(err)
		}
	})
}
