package message

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func TestUncompressed(t *testing.T) {
	var b Builder
	for range 50 {
		err := b.Add((&Message{Key: "oslo", Body: []byte(strings.Repeat("fjord ", 40))}).SetInt("gate", 7))
		if err != nil {
			t.Fatal(err)
		}
	}
	want := b.AppendTo(nil, Options{})
	for _, o := range []Options{{}, {Head: CompressS2}, {Body: CompressZstd}, {Head: CompressZstd, Body: CompressS2}} {
		data := b.AppendTo(nil, o)
		got, err := Uncompressed(data)
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%+v: %d bytes, want %d: %v", o, len(got), len(want), err)
		}
		data[len(data)-1]++
		_, err = Uncompressed(data)
		if o != (Options{}) && !errors.Is(err, ErrCorrupt) {
			t.Errorf("%+v: a damaged batch gives %v", o, err)
		}
	}
}

func TestBoundedCompression(t *testing.T) {
	for _, how := range []Compression{CompressS2, CompressZstd} {
		for size := 250; size < 1<<20; size += 1 + size/20 {
			var b Builder
			err := b.Add(&Message{Body: make([]byte, size)})
			if err != nil {
				t.Fatal(err)
			}
			data := b.AppendTo(nil, Options{Body: how, Bounded: true})
			got, err := Uncompressed(data)
			if err != nil || !bytes.Equal(got, b.AppendTo(nil, Options{})) || len(data) < size/8 || size > 1000 && len(data) > size/4 {
				t.Fatalf("%v makes %d bytes of %d: %v", how, len(data), size, err)
			}
		}
	}
}
