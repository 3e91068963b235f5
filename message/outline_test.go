package message

import (
	"bytes"
	"errors"
	"testing"
	"time"
)

func readerOf(raw []byte) func(from, to int) ([]byte, error) {
	return func(from, to int) ([]byte, error) { return raw[from:to], nil }
}

func TestOutlineFindsEveryMessage(t *testing.T) {
	check := func(b Batch, want []*Message) {
		t.Helper()
		o, raw := b.Outline(), bytes.Clone(b.Bytes())
		clear(b.Bytes()) // the outline must not share them
		for i, m := range want {
			one, err := o.Value(i, readerOf(raw))
			if err != nil {
				t.Fatal(err)
			}
			if o.bare {
				m.Key, m.DeliverAt = "", time.Time{}
			}
			sameMessages(t, one, []*Message{m})
		}
		if _, err := o.Value(len(want), readerOf(raw)); !errors.Is(err, ErrRange) {
			t.Fatalf("a message after the last: %v", err)
		}
	}
	for seed := range uint64(200) {
		check(newGen(seed).batch(t, Options{}))
	}
	for _, last := range []*Message{{Body: []byte("b")}, {Key: "k", Body: []byte("b")}, {TTL: time.Hour}} {
		want := []*Message{{Body: []byte("a")}, {}, last}
		check(encode(t, Options{}, want...), want)
	}
}

func TestOutlineCutsAsTheBatchDoes(t *testing.T) {
	for seed := range uint64(200) {
		g := newGen(seed)
		b, _ := g.batch(t, Options{})
		if seed == 0 {
			b = encode(t, Options{}, &Message{Body: []byte("only")}, &Message{}, &Message{Body: []byte("bodies")})
		}
		sel := []int{0}
		for i := 2; i < b.Count(); i++ {
			if g.IntN(2) == 0 {
				sel = append(sel, i)
			}
		}
		want, err := AppendSelection([]byte("x"), b.Bytes(), sel)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := b.Outline().AppendSelection([]byte("x"), sel, readerOf(b.Bytes())); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("seed %d, messages %v: %v\n got %x\nwant %x", seed, sel, err, got, want)
		}
		sel, reads := sel[g.IntN(len(sel)):], 0
		want, _ = AppendSelection(nil, b.Bytes(), sel)
		got, err := b.Outline().AppendSpread(nil, sel, func(from, to int) ([]byte, error) { reads++; return readerOf(b.Bytes())(from, to) })
		if err != nil || !bytes.Equal(got, want) || reads > 3 {
			t.Fatalf("seed %d, messages %v in %d reads: %v\n got %x\nwant %x", seed, sel, reads, err, got, want)
		}
		if _, err := b.Outline().AppendSelection(nil, []int{b.Count()}, readerOf(b.Bytes())); !errors.Is(err, ErrRange) {
			t.Fatalf("a message after the last: %v", err)
		}
	}
}

// Bytes that do not belong to the outline cause no panic, and no read outside the batch.
func FuzzOutline(f *testing.F) {
	b := encode(f, Options{}, new(Message).SetInt("n", 1), &Message{Key: "k", Body: []byte("body")})
	f.Add(b.Bytes())
	f.Add(bytes.Repeat([]byte{0xff}, len(b.Bytes())))
	f.Fuzz(func(_ *testing.T, other []byte) {
		raw := make([]byte, len(b.Bytes()))
		copy(raw, other)
		for i := range b.Count() {
			if one, err := b.Outline().Value(i, readerOf(raw)); err == nil {
				_, _ = one.Message(0)
			}
			_, _ = b.Outline().AppendSelection(nil, []int{i}, readerOf(raw))
			_, _ = b.Outline().AppendSpread(nil, []int{0, 1}[i:], readerOf(raw))
		}
	})
}
