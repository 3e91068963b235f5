package client

import (
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// checksummed is a transaction with every kind of content.
type checksummed struct {
	endpoint string
	head     *perdurepb.Transaction
	m        *message.Message
	nested   *message.Message
	more     []*message.Message
}

func checksumAfter(change func(*checksummed)) uint64 {
	nested := &message.Message{Fields: []message.Field{{Name: "x", Value: message.Int(1)}, {Name: "y", Value: message.Float(2)}}}
	x := checksummed{
		endpoint: "a", nested: nested,
		head: &perdurepb.Transaction{
			Posts:   []*perdurepb.Transaction_Post{{Endpoint: "a"}, {Endpoint: "b"}},
			Deletes: []*perdurepb.Transaction_Keys{{Endpoint: "b", Durable: "m", Keys: []string{"k", "l"}}},
			Acked:   []*perdurepb.Transaction_Acked{{Endpoint: "b", Durable: "d", LastingLineage: 1, Ranges: []uint64{1, 2}}, {Endpoint: "b", Durable: "e", Ranges: []uint64{3, 3}}},
		},
		m: &message.Message{
			Body: []byte("body"), Key: "key", TTL: time.Hour, DeliverAt: time.Unix(5, 0),
			Headers: []message.Header{{Name: "h", Value: "1"}, {Name: "i", Value: "2"}},
			Fields: []message.Field{
				{Name: "one", Value: message.Nested(nested)}, {Name: "list", Value: message.NestedArray([]*message.Message{nested})},
				{Name: "time", Value: message.Time(time.Unix(7, 8))},
			},
		},
	}
	change(&x)
	var first, second content
	for _, m := range append(x.more, x.m) {
		first.add(m)
	}
	second.add(new(message.Message))
	return checksumOf(x.endpoint, x.head, &first, &second)
}

func swapFirstTwo[T any](list []T) { list[0], list[1] = list[1], list[0] }

func TestChecksumOfPublishKeys(t *testing.T) {
	const want uint64 = 0xf4e31de147367f25 // stores have it, and later versions must repeat it
	for name, change := range map[string]func(*checksummed){
		"nothing":           func(*checksummed) {},
		"order of fields":   func(x *checksummed) { swapFirstTwo(x.m.Fields); swapFirstTwo(x.nested.Fields) },
		"order of headers":  func(x *checksummed) { swapFirstTwo(x.m.Headers) },
		"order of the rest": func(x *checksummed) { swapFirstTwo(x.head.Acked); swapFirstTwo(x.head.Deletes[0].Keys) },
		"trace": func(x *checksummed) {
			x.m.Headers = append(x.m.Headers, message.Header{Name: "traceparent", Value: "1"}, message.Header{Name: "tracestate"}, message.Header{Name: "baggage"})
		},
		"time zone":       func(x *checksummed) { x.m.DeliverAt = x.m.DeliverAt.In(time.FixedZone("far", 3600)) },
		"first endpoint":  func(x *checksummed) { x.endpoint, x.head.Posts[0].Endpoint = "c", "c" },
		"id of a durable": func(x *checksummed) { x.head.Acked[0].DurableId, x.head.Acked[0].Lineage = 9, 9 },
		"conditions": func(x *checksummed) {
			x.head.Conditions, x.head.Fences = []*perdurepb.Transaction_Condition{{Endpoint: "a"}}, []*perdurepb.Fence{{Token: 1}}
		},
	} {
		if got := checksumAfter(change); got != want {
			t.Errorf("%s: checksum %#x, want %#x", name, got, want)
		}
	}
	seen := map[uint64]string{want: "nothing"}
	for name, change := range map[string]func(*checksummed){
		"body":           func(x *checksummed) { x.m.Body[0]++ },
		"key":            func(x *checksummed) { x.m.Key = "" },
		"key into body":  func(x *checksummed) { x.m.Key, x.m.Body = "ke", []byte("ybody") },
		"ttl":            func(x *checksummed) { x.m.TTL++ },
		"time":           func(x *checksummed) { x.m.DeliverAt = time.Time{} },
		"delay":          func(x *checksummed) { x.m.DeliverAt, x.m.DeliverAfter = time.Time{}, 5*time.Second },
		"header":         func(x *checksummed) { x.m.Headers[0].Value = "" },
		"type":           func(x *checksummed) { x.nested.Fields[1].Value = message.Int(2) },
		"more messages":  func(x *checksummed) { x.more = []*message.Message{{}} },
		"other endpoint": func(x *checksummed) { x.head.Posts[1].Endpoint = "c" },
		"deleted key":    func(x *checksummed) { x.head.Deletes[0].Keys[0] = "m" },
		"acknowledged":   func(x *checksummed) { x.head.Acked[0].Ranges[1]++ },
		"rewound":        func(x *checksummed) { x.head.Acked[0].LastingLineage++ },
	} {
		sum := checksumAfter(change)
		if other, ok := seen[sum]; ok {
			t.Errorf("%s and %s give the same checksum", name, other)
		}
		seen[sum] = name
	}
}
