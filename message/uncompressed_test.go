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
