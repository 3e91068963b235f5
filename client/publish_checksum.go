package client

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// The checksum of a publish key covers what a transaction changes. It leaves out what differs when a program
// honestly repeats one: the order of fields and headers, the trace, and the time from which a delay counts.
// A program may be upgraded between two tries, so the checksum of the same content never changes.

// content is the checksum of the messages of a batch. The zero value has none.
type content struct {
	hash hash.Hash
	buf  []byte
}

// add adds a message that a builder has accepted.
func (c *content) add(m *message.Message) {
	if c.hash == nil {
		c.hash = sha256.New()
	}
	var at int64
	if !m.DeliverAt.IsZero() {
		at = m.DeliverAt.UnixNano()
	}
	b := sortedFields(m).AppendTyped(c.buf[:0])
	for _, h := range sortedBy(m.Headers, func(h message.Header) string { return h.Name }) {
		if h.Name != "traceparent" && h.Name != "tracestate" && h.Name != "baggage" {
			b = appendSized(appendSized(b, h.Name), h.Value)
		}
	}
	b = appendSized(appendSized(b, ""), m.Key) // no header has an empty name
	for _, n := range []int64{int64(m.TTL), int64(m.DeliverAfter), at, int64(len(m.Body))} {
		b = binary.AppendVarint(b, n)
	}
	c.buf = b
	_, _ = c.hash.Write(b) // it never fails
	_, _ = c.hash.Write(m.Body)
}

// sortedFields returns the fields of m in the order of their names, also in nested messages.
func sortedFields(m *message.Message) *message.Message {
	if m == nil {
		return new(message.Message)
	}
	fields := sortedBy(m.Fields, func(f message.Field) string { return f.Name })
	for i, f := range fields {
		if nested, ok := f.Value.AsNested(); ok {
			fields[i].Value = message.Nested(sortedFields(nested))
		} else if list, ok := f.Value.AsNestedArray(); ok {
			list = slices.Clone(list)
			for k := range list {
				list[k] = sortedFields(list[k])
			}
			fields[i].Value = message.NestedArray(list)
		}
	}
	return &message.Message{Fields: fields}
}

// sortedBy returns a sorted copy.
func sortedBy[T any](list []T, name func(T) string) []T {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(name(a), name(b)) })
	return list
}

func appendSized(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// checksumOf returns the checksum of a transaction whose posts have these contents. The store of the endpoint
// keeps the key. Any endpoint of that store may carry a repeat, so the name of this one does not count.
func checksumOf(endpoint string, head *perdurepb.Transaction, contents ...*content) uint64 {
	part := func(kind byte, at, durable string) []byte {
		if at == endpoint {
			at = ""
		}
		return appendSized(appendSized(append(make([]byte, 0, 64), kind), at), durable)
	}
	var all []byte
	for i, p := range head.Posts {
		all = contents[i].hash.Sum(append(all, part('p', p.Endpoint, "")...))
	}
	var unordered []string
	for _, d := range head.Deletes {
		for _, key := range d.Keys {
			unordered = append(unordered, string(appendSized(part('d', d.Endpoint, d.Durable), key)))
		}
	}
	for _, a := range head.Acked {
		b := binary.AppendUvarint(binary.AppendUvarint(part('a', a.Endpoint, a.Durable), a.LastingLineage), uint64(len(a.Ranges)))
		for _, id := range a.Ranges {
			b = binary.AppendUvarint(b, id)
		}
		unordered = append(unordered, string(b))
	}
	slices.Sort(unordered)
	sum := sha256.Sum256(append(all, strings.Join(slices.Compact(unordered), "")...))
	return binary.LittleEndian.Uint64(sum[:])
}
