package message

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// Only servers write the headers of dead letters. A letter may be larger than any other message,
// and all can read it.
func TestLetters(t *testing.T) {
	m := Message{Headers: []Header{{"mine", "1"}, {HeaderReason, "no such flight"}}, Body: make([]byte, HardMaxMessageSize)}
	var b Builder
	b.SetMaxMessageSize(HardMaxMessageSize)
	if err := b.Add(&Message{Headers: m.Headers}); !errors.Is(err, ErrName) {
		t.Fatalf("a client writes the header of a letter: %v", err)
	}
	b.AllowReserved()
	if err := b.Add(&m); err != nil {
		t.Fatal(err)
	}
	p, err := ParseBatch(b.AppendTo(nil, Options{}))
	if err != nil {
		t.Fatal(err)
	}
	if err := p.ValidateStored(); err != nil {
		t.Fatal(err)
	}
	if err := p.Validate(0); err == nil {
		t.Fatal("a server accepts a letter from a client")
	}
	got, err := p.Message(0)
	if err != nil || !got.Equal(&m) {
		t.Fatalf("read: %v, %v", got.Headers, err)
	}
	got.DropReserved()
	b = Builder{}
	b.SetMaxMessageSize(HardMaxMessageSize)
	got.Body = got.Body[:10]
	if err := b.Add(&got); err != nil || len(got.Headers) != 1 {
		t.Fatalf("without the headers: %v, %v", got.Headers, err)
	}
	b.AllowReserved()
	if err := b.Add(&Message{Headers: []Header{{strings.Repeat("_perdure", 40), ""}}}); !errors.Is(err, ErrName) {
		t.Fatalf("a long name: %v", err)
	}
}

// A message at each limit of the format becomes a letter, and is the same when it is unpacked.
func TestPackedLetters(t *testing.T) {
	fields := func(n, length int) *Message {
		m := &Message{Key: "k", Body: []byte("body")}
		for i := range n {
			m.Fields = append(m.Fields, Field{Name: fmt.Sprintf("%0*d", length, i), Value: Bool(true)})
		}
		return m
	}
	largest := fields(MaxNames, 15)
	largest.Body = make([]byte, HardMaxMessageSize-5*MaxNames)
	headers := []Header{{HeaderReason, "bad"}, {HeaderError, strings.Repeat("x", 1024)}}
	for name, m := range map[string]*Message{
		"names":          fields(MaxNames, 4),
		"names in bytes": fields(maxNameBytes/255, 255),
		"items":          {Fields: []Field{{Name: "a", Value: Bools(make([]bool, maxItems-2))}}, Headers: []Header{{"mine", "1"}}},
		"largest":        largest,
	} {
		var b Builder
		b.AllowReserved()
		if err := b.AddLetter(*m, headers); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		p, err := ParseBatch(b.AppendTo(nil, Options{}))
		if err == nil {
			err = p.ValidateStored()
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got, err := p.Message(0)
		if _, has := got.Header(HeaderReason); err != nil || has || got.Key != m.Key {
			t.Fatalf("%s: the packed letter has the key %q and the headers %v: %v", name, got.Key, got.Headers, err)
		}
		err = got.Unpack()
		if reason, _ := got.Header(HeaderReason); err != nil || reason != "bad" {
			t.Fatalf("%s: the reason is %q: %v", name, reason, err)
		}
		if got.DropReserved(); !got.Equal(m) {
			t.Errorf("%s: the message has changed", name)
		}
	}
	if err := (&Message{Headers: []Header{{HeaderPacked, "bad"}}, Body: []byte("no batch")}).Unpack(); err == nil {
		t.Error("a damaged letter was unpacked")
	}
}
