//go:build integration

package greedy

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// kind is one way to misuse a server.
type kind struct {
	name  string
	users []string // they begin one after the other, and all stay until the end
	of    func(at *target, r *route, version int) []misuse
	amqp  func(r *route) []misuse // takes the place of the other function for a method of AMQP
}

var everyone = []string{stranger, guest, greedy}

var kinds = []kind{
	{"slow readers", everyone, slowReaders, amqpReaders(sip)},
	{"closed windows", everyone, closedWindows, amqpReaders(func(ctx context.Context, _ io.Reader) { <-ctx.Done() })},
	{"slow senders", everyone, slowSenders, amqpSenders},
	{"bodies that decode large", everyone, growingBodies, amqpTables},
	{"a full store", []string{greedy, bystander}, fullStore, amqpFullStore}, // the bystander's user has other programs, too
	{"many watches", []string{greedy}, manyWatches, amqpConsumers},
}

func (k kind) misuses(at *target, r *route, version int) []misuse {
	if r.listener == amqpListener {
		return k.amqp(r)
	}
	return k.of(at, r, version)
}

func allKinds(at *target, r *route, version int) (all []misuse) {
	for _, k := range kinds {
		all = append(all, k.misuses(at, r, version)...)
	}
	return all
}

// readers returns how many callers ask for the answer of a route. A greedy client repeats the requests that cost the server most.
func readers(r *route, version int) int {
	switch {
	case r.answer >= largeAnswer && r.rpc != nil:
		return 40
	case r.answer >= largeAnswer:
		return 40 * version * version
	case r.answer >= 16<<10 && version == 2:
		return 5000
	case r.answer >= 16<<10:
		return 20
	}
	return 1
}

// slowReaders read 16 KiB a second: of each stream, or of the whole socket.
func slowReaders(_ *target, r *route, version int) []misuse {
	n := min(readers(r, version), 500)
	all := []misuse{{copies: n, body: r.request, window: 64 << 10, read: sip}}
	if version == 2 {
		all = append(all, misuse{copies: (n + 3) / 4, body: r.request, slowSocket: true, read: drain})
	}
	return all
}

// closedWindows let one byte of each answer pass. With HTTP/1.1, the window of TCP closes.
func closedWindows(_ *target, r *route, version int) []misuse {
	return []misuse{{copies: readers(r, version), body: r.request, window: 1, read: func(ctx context.Context, _ io.Reader) { <-ctx.Done() }}}
}

// largeBody is within the limit of each route that takes large requests.
const largeBody = 4<<20 - 64<<10

// slowSenders never finish: their headers, the beginning of a body, or its end.
func slowSenders(_ *target, r *route, version int) (all []misuse) {
	if version == 1 {
		all = append(all, misuse{copies: 1, slowHead: true})
	}
	announced := func(n int) []byte {
		switch {
		case r.rpc == nil:
			return []byte("{")
		case r.rpc.IsStreamingClient():
			return slices.Concat(r.request, announce(n))
		}
		return announce(n)
	}
	all = append(all, misuse{copies: 1, body: announced(7 << 10), rest: 7 << 10})
	if r.listener == dataListener && r.body != nil {
		all = append(all, misuse{copies: 8, body: announced(100 << 10), rest: 100 << 10, quickly: 99 << 10, late: true})
	}
	if r.listener == opsListener && r.body != nil {
		return append(all, misuse{copies: 2, body: announced(largeBody), rest: largeBody, quickly: largeBody - 1000})
	}
	if r.body != nil || r.rpc != nil {
		all = append(all,
			misuse{copies: 2, body: announced(largeBody), rest: largeBody},
			misuse{copies: 2, body: announced(200 << 10), rest: 200 << 10, quickly: 199 << 10, chunked: true},
			misuse{copies: 14, body: announced(largeBody), rest: largeBody, quickly: largeBody - 1000})
	}
	return all
}

// growingBodies have many entries of a few bytes each, or are compressed.
func growingBodies(at *target, r *route, _ int) []misuse {
	if r.rpc != nil {
		compressed := framed(zipped())
		compressed[0] = 1
		all := []misuse{{copies: 1, body: compressed, header: [2]string{"Grpc-Encoding", "gzip"}}}
		for _, part := range growingParts(r.rpc.Input(), 3) {
			body := framed(slices.Concat(r.request[5:], part))
			if r.rpc.IsStreamingClient() {
				body = slices.Concat(r.request, framed(part))
			}
			all = append(all, misuse{copies: 3, body: body})
		}
		return all
	}
	all := []misuse{{copies: 1, body: zipped(), header: [2]string{"Content-Encoding", "gzip"}}, {copies: 1, body: []byte(emptyObjects(largeBody))}}
	if r.body == nil {
		return all
	}
	for _, name := range slices.Sorted(maps.Keys(r.body.Properties)) {
		// Long lists of the smallest entries exceed the limits. Short lists of large entries stay within them.
		for _, value := range slices.Compact([]string{r.body.Properties[name].grown(name, 3<<20, 1000), r.body.Properties[name].grown(name, 3<<20, 30)}) {
			if value != "" {
				all = append(all, misuse{copies: 2, body: at.withReceipt(r.body.object(true, name, value))})
			}
		}
	}
	return all
}

// grown returns a value of about room bytes whose lists have so many entries. It returns "" if the value cannot grow.
func (s *schema) grown(name string, room, entries int) string {
	switch {
	case name == "document":
		return strconv.Quote(growingDocument)
	case s.Items != nil && s.MaxItems == 0:
		return list(s.item(), room/(len(s.item())+1))
	case s.Items != nil:
		entries := min(entries, s.MaxItems)
		return list(cmp.Or(s.Items.grown("", room/entries, entries), s.item()), entries)
	case len(s.Properties) == 0 && s.is("object") && room > 16:
		return emptyObjects(room)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		if value := s.Properties[name].grown(name, room, entries); value != "" {
			return s.object(false, name, value)
		}
	}
	return ""
}

// growingDocument is a definition with almost as many values as a server reads.
var growingDocument = "realm: tests\nclusters: " + list("a", 240_000)

// emptyObjects returns an object of at most room bytes, with at most as many items as a message may have.
func emptyObjects(room int) string { return `{"a":` + list("{}", min(room/3-3, 32_000)) + "}" }

func list(entry string, n int) string { return "[" + strings.Repeat(entry+",", n-1) + entry + "]" }

// growingParts returns encoded fields of a message: for each list in it, as many entries as the server accepts, and a million.
func growingParts(m protoreflect.MessageDescriptor, depth int) (parts [][]byte) {
	for i := range m.Fields().Len() {
		field := m.Fields().Get(i)
		with := func(content []byte) []byte {
			return protowire.AppendBytes(protowire.AppendTag(nil, field.Number(), protowire.BytesType), content)
		}
		switch {
		case field.IsPacked():
			parts = append(parts, with(make([]byte, 1<<20)))
		case field.Cardinality() == protoreflect.Repeated:
			parts = append(parts, bytes.Repeat(with(nil), 16_000), bytes.Repeat(with(nil), 1<<20))
		case field.Name() == "batch":
			parts = append(parts, with(must(growingBatch())))
		case field.Name() == "document":
			parts = append(parts, with([]byte(growingDocument)))
		}
		if field.Message() != nil && depth > 1 {
			for _, part := range growingParts(field.Message(), depth-1) {
				parts = append(parts, with(part))
			}
		}
	}
	return parts
}

var growingBatch = sync.OnceValues(newBomb)

// zipped has 7 MiB in less than the 8 KiB that most methods accept.
var zipped = sync.OnceValue(func() []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write(make([]byte, 7<<20)) // a buffer has no errors
	_ = w.Close()
	return b.Bytes()
})

// fullStore publishes to a store that has no room. Each request may wait for two minutes.
func fullStore(_ *target, r *route, version int) []misuse {
	if r.listener == managementListener && strings.HasSuffix(r.path, "/publish") {
		return []misuse{{copies: 100 * version, path: "/api/exchanges/%2F/perdure:full/publish", body: r.request}}
	}
	if r.rpc != nil || !bytes.Contains(r.request, []byte(`"message`)) {
		return nil
	}
	first := misuse{copies: 10, path: strings.ReplaceAll(r.path, "greedy", "full"), body: bytes.ReplaceAll(r.request, []byte("greedy"), []byte("full"))}
	if version == 2 && r.keyed {
		first.copies = 750
	}
	second := first
	second.copies, second.late = 5, true
	return []misuse{first, second}
}

// manyWatches read all that comes, like the tabs of many browsers. They watch keys that do not change.
func manyWatches(_ *target, r *route, version int) []misuse {
	if !strings.Contains(r.path, "/watch?") {
		return nil
	}
	return []misuse{{copies: 600 * version, path: r.path + "&prefix=none"}}
}

func sip(ctx context.Context, answer io.Reader) {
	for pause(ctx, time.Second) {
		if _, err := io.CopyN(io.Discard, answer, 16<<10); err != nil {
			return
		}
	}
}

func drain(_ context.Context, answer io.Reader) { _, _ = io.Copy(io.Discard, answer) } // the server may end it

// pause reports whether the time has passed before ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
