package wire

import (
	"bytes"
	"testing"
)

// visit calls every accessor of a value and of those within it. It returns the depth.
func visit(t *testing.T, v Value) (depth int) {
	_, _ = v.Time()
	if plain := v.Plain(); plain.Plain() != plain && v.Kind != KindFloat {
		t.Errorf("Plain changes %#v twice", v)
	}
	var items []Value
	for item := range v.Items() {
		items = append(items, item)
	}
	fields := v.Table().Fields()
	if v.Kind == KindArray && Array(items...) != v || v.Kind == KindTable && Nested(NewTable(fields...)) != v {
		t.Errorf("%#v changes in a round trip", v)
	}
	for _, f := range fields {
		items = append(items, f.Value)
	}
	for _, item := range items {
		depth = max(depth, visit(t, item))
	}
	if v.Kind == KindArray || v.Kind == KindTable {
		depth++
	}
	return depth
}

// checkAccepted checks a table that a decoder has accepted.
func checkAccepted(t *testing.T, table Table) {
	if depth := visit(t, Nested(table)); depth > MaxDepth {
		t.Errorf("a table of depth %d is accepted", depth)
	}
	if shown := Nested(table).String(); len(shown) > 2+16*len(table) {
		t.Errorf("a table of %d bytes is shown in %d", len(table), len(shown))
	}
}

func FuzzTable(f *testing.F) {
	for _, seed := range []Table{oneField, deep(MaxDepth), deep(MaxDepth + 1), "\x01kS\xff\xff\xff\xff", "\x00D\x01\x00\x00\x00\x01\x00f\x7f\x80\x00\x01"} {
		f.Add(string(seed))
	}
	f.Fuzz(func(t *testing.T, encoded string) {
		table := Table(encoded)
		edited := table.Sorted().Without("k").With(Field{"new", Int(1)}) // the login reads a table that nothing has checked
		if edited.Get("new") != Int(1) || edited.Get("k").Kind != 0 {
			t.Errorf("the edits give %q", edited)
		}
		if table.Valid() {
			checkAccepted(t, table)
			checkAccepted(t, edited)
		}
	})
}

func checkMethod(t *testing.T, payload string) {
	var m, again Method
	if err := ParseMethod(payload, &m); err != nil {
		if code := codeOf(err); code != FrameError && code != CommandInvalid {
			t.Errorf("the error is %v", err)
		}
		return
	}
	checkAccepted(t, m.Args)
	encoded := payloadOf(&m) // reserved fields lose their content
	if err := ParseMethod(encoded, &again); err != nil || again != m || len(encoded) > len(payload) {
		t.Errorf("%+v becomes %+v, %v", m, again, err)
	}
}

func FuzzMethod(f *testing.F) {
	for _, l := range layouts {
		f.Add(payloadOf(&l.m))
	}
	f.Fuzz(checkMethod)
}

func checkProperties(t *testing.T, encoded string) {
	var p Properties
	if ParseProperties(encoded, &p) != nil {
		return
	}
	if checkAccepted(t, p.Headers); p.Encode() != encoded {
		t.Errorf("%q becomes %q", encoded, p.Encode())
	}
}

func FuzzProperties(f *testing.F) {
	f.Add(allProperties)
	f.Add("\x20\x00\xff\xff\xff\xff")
	f.Fuzz(checkProperties)
}

// eachFrame yields the complete frames at the beginning of a stream, and returns the rest.
func eachFrame(stream []byte, yield func(Head, string)) []byte {
	for len(stream) >= Overhead {
		head := ParseHead(stream)
		if uint64(head.Size) > uint64(len(stream)-Overhead) || stream[HeadSize+head.Size] != FrameEnd {
			break
		}
		yield(head, string(stream[HeadSize:][:head.Size]))
		stream = stream[Overhead+head.Size:]
	}
	return stream
}

// FuzzFrames reads its input as frames, and then sends it as a body.
func FuzzFrames(f *testing.F) {
	f.Add(AppendContent(AppendMethod(AppendHeartbeat(nil), 1, &Method{ID: BasicPublish}), 1, allProperties, []byte("body"), MinFrame), uint8(7))
	f.Add([]byte{}, uint8(0))
	f.Fuzz(func(t *testing.T, stream []byte, room uint8) {
		eachFrame(stream, func(head Head, payload string) {
			if head.Type == FrameMethod {
				checkMethod(t, payload)
			} else if _, properties, err := ParseHeader(payload); err == nil {
				checkProperties(t, properties)
			}
		})
		var body []byte
		rest := eachFrame(AppendContent(nil, 7, allProperties, stream, Overhead+1+int(room)), func(head Head, payload string) {
			if head.Type == FrameHeader {
				if size, properties, err := ParseHeader(payload); err != nil || size != uint64(len(stream)) || properties != allProperties {
					t.Errorf("the header has %d and %q: %v", size, properties, err)
				}
			} else if body = append(body, payload...); head.Type != FrameBody || head.Channel != 7 || payload == "" || len(payload) > 1+int(room) {
				t.Errorf("a frame of the body is %+v", head)
			}
		})
		if len(rest) > 0 || !bytes.Equal(body, stream) {
			t.Errorf("the body is %q, and %q is left", body, rest)
		}
	})
}
