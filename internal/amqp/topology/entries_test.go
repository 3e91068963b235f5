package topology

import (
	"testing"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/amqp/wire"
)

const sample = "\x04nameS\x00\x00\x00\x04work" + "\x04argsF\x00\x00\x00\x22" + "\x01vV\x00B\x07\x16x-dead-letter-exchangeS\x00\x00\x00\x00" +
	"\x06policyF\x00\x00\x00\x0b\x08changingt\x01" + "\x04gonet\x01" + "\x06unlessl\x00\x00\x00\x00\x00\x00\x01\x02"

func TestEntry(t *testing.T) {
	q := DecodeQueue("1", sample)
	if q.Name != "work" || !q.Gone || q.Unless != 258 || !q.Changing() || !q.DeadLetters || q.Refuses {
		t.Errorf("got %+v", q)
	}
}

// A server decodes what a client sends, so no bytes may make it panic.
func FuzzEntry(f *testing.F) {
	for end := range sample {
		f.Add(sample[:end])
	}
	for _, kind := range []byte("tbBsuIilLfdDTVSxAF?") {
		for _, name := range []string{"\x04name", "\x04args", "\x06policy", "\x06unless"} {
			f.Add(name + string(kind) + "\xff\xff\xff\xff\xff\xff\xff\xff")
		}
	}
	f.Fuzz(func(t *testing.T, table string) {
		q := DecodeQueue("1", table)
		if len(q.Name) > len(table) || q.Changing() && q.Policy == "" || !utf8.ValidString(q.DurableName()) {
			t.Errorf("the entry is %+v", q)
		}
		if name, kind := DecodePolicy("1", table).Name, DecodeQueueType(table); len(name)+len(kind) > len(table) {
			t.Errorf("the policy is %q, and the queue type %q", name, kind)
		}
	})
}

// A leader decodes the entries of a transaction before it refuses them.
func TestDecodingFormatsNoValue(t *testing.T) {
	kind := wire.String(quorum)
	allocations := func() float64 {
		args := wire.NewTable(wire.Field{Name: typeArgument, Value: kind})
		entry := string(wire.NewTable(wire.Field{Name: "args", Value: wire.Nested(args)}))
		return testing.AllocsPerRun(10, func() { DecodeQueue("1", entry) })
	}
	usual := allocations()
	for range 100 {
		kind = wire.Nested(wire.NewTable(wire.Field{Name: "k", Value: kind}))
	}
	if got := allocations(); got > usual {
		t.Errorf("a nested queue type takes %v allocations, and a usual one %v", got, usual)
	}
}
