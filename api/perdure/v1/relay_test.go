package perdurepb

import (
	"bytes"
	"testing"

	"google.golang.org/grpc/mem"
)

// A frame that is passed on has the same bytes, and its memory is valid until it is sent.
func TestRawFrame(t *testing.T) {
	t.Parallel()
	sent, err := Codec().Marshal(&PublishRequest{Sequence: 7, Batch: []byte("a batch")})
	if err != nil {
		t.Fatal(err)
	}
	want := sent.Materialize()
	data := mem.BufferSlice{mem.Copy(want[:3], Pool()), mem.Copy(want[3:], Pool())}
	var f RawFrame
	if err := Codec().Unmarshal(data, &f); err != nil {
		t.Fatal(err)
	}
	data.Free() // as gRPC does
	passed, err := Codec().Marshal(&f)
	if err != nil {
		t.Fatal(err)
	}
	if got := passed.Materialize(); !bytes.Equal(got, want) {
		t.Errorf("passed on %x, want %x", got, want)
	}
	passed.Free()
	f.Release() // nothing is left

	if err := Codec().Unmarshal(sent, &f); err != nil {
		t.Fatal(err)
	}
	if head, rest, err := Append(nil, &f); err != nil || !bytes.Equal(append(head, rest...), want) {
		t.Errorf("appended %x %x, want %x: %v", head, rest, want, err)
	}
}

func TestRawFrameSaysWhenItHasLeft(t *testing.T) {
	t.Parallel()
	var f RawFrame
	if err := Codec().Unmarshal(mem.BufferSlice{mem.SliceBuffer("a frame")}, &f); err != nil {
		t.Fatal(err)
	}
	left := f.Left()
	passed, err := Codec().Marshal(&f)
	if err != nil || string(passed.Materialize()) != "a frame" {
		t.Fatalf("passed on %q: %v", passed.Materialize(), err)
	}
	select {
	case <-left:
		t.Fatal("the frame has left while gRPC has it")
	default:
	}
	passed.Free()
	<-left
}
