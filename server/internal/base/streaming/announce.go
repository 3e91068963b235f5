package streaming

import (
	"encoding/binary"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// A relay learns the size of a frame only when it has the frame in memory. So a leader announces each large delivery to a
// relay that has asked for that, and the relay takes room before it reads on.
//
// Invariant: no client gets an announcement. It begins with a zero byte, which begins no message of protobuf. The size and
// the name of the store follow. The size 0 says that the delivery is complete.
//
// Example: the leader sends "8 MB of store orders", the delivery, and "0". The relay waits for room after the first frame.

// Announce sends an announcement.
func Announce(to grpc.ServerStream, store string, bytes int64) error {
	text := append(binary.AppendUvarint([]byte{0}, uint64(bytes)), store...)
	var f perdurepb.RawFrame
	err := perdurepb.Codec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(text)}, &f)
	if err != nil {
		return err
	}
	return to.SendMsg(&f)
}

// Frame is what a relay receives with [FrameCodec]: an announcement, or a frame for its client.
type Frame struct {
	Raw       perdurepb.RawFrame
	Announces bool
	Store     string
	Bytes     int64
}

// FrameCodec returns a codec that decodes only into a [Frame].
func FrameCodec() encoding.CodecV2 { return frameCodec{perdurepb.Codec()} }

type frameCodec struct{ encoding.CodecV2 }

// Unmarshal implements [encoding.CodecV2].
func (c frameCodec) Unmarshal(data mem.BufferSlice, v any) error {
	f := v.(*Frame)
	first := [1]byte{1}
	data.CopyTo(first[:])
	f.Announces = first[0] == 0 && data.Len() > len(first)
	if !f.Announces {
		return c.CodecV2.Unmarshal(data, &f.Raw)
	}
	text := data.Materialize()[len(first):]
	bytes, n := binary.Uvarint(text)
	f.Bytes, f.Store = int64(bytes), string(text[max(n, 0):])
	return nil
}
