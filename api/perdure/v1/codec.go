package perdurepb

import (
	"fmt"

	"github.com/bytedance/gopkg/lang/dirtmake"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/internal/recycle"
)

// Codec returns the gRPC codec that clients and servers of this contract force on
// their calls (grpc.ForceCodecV2, grpc.ForceServerCodecV2). It writes plain
// protobuf and reads all plain protobuf, so peers may use any other codec.
//
// It differs from gRPC's own in three frames, PublishRequest, SubscribeResponse and
// BrowseResponse: their batch is sent from the caller's slice without a copy
// and, when received, is a part of one buffer that belongs to the message. So a
// sender must not change a batch until its outcome has arrived, and a receiver
// may keep a batch as long as it likes.
//
// It is safe for use by several goroutines at once.
func Codec() encoding.CodecV2 { return codec{} }

type codec struct{}

// Name is that of gRPC's own codec: the bytes are the same.
func (codec) Name() string { return "proto" }

// batchTag is the key of field 15, length-delimited, in all three frames.
const batchTag = 15<<3 | 2

// batchFrame is a frame with a batch.
type batchFrame interface {
	proto.Message
	GetBatch() []byte
	// appendHead appends all fields but the batch.
	appendHead(b []byte) ([]byte, error)
	// decode reads b, which the frame keeps as its batch. It reports false where only the
	// general decoder gives the right answer: a malformed frame, a field it does not know, a
	// field that comes twice. The frame is then undefined.
	decode(b []byte) bool
}

// Marshal encodes a message of this contract.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case *Counted:
		return m.marshal()
	case *RawFrame:
		return m.take(), nil
	}
	head, batch, err := Append(make([]byte, 0, 64), v)
	switch {
	case err != nil:
		return nil, err
	case len(batch) == 0:
		return mem.BufferSlice{mem.SliceBuffer(head)}, nil
	}
	return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(batch)}, nil
}

// Append encodes a message as Codec does, for a transport that has buffers of its own. The encoding is what Append
// has added to dst, followed by batch. batch may be empty. It may belong to the message, so do not change it.
func Append(dst []byte, v any) (head, batch []byte, err error) {
	plain := false
	switch m := v.(type) {
	case *Counted:
		if head, batch, err = Append(dst, m.Message); err == nil {
			m.Count(len(head) - len(dst) + len(batch))
		}
		return head, batch, err
	case *RawFrame:
		defer m.Release()
		return dst, m.data.Materialize(), nil
	case *PublishResponse:
		head, plain = m.appendPlain(dst)
	case *SubscribeRequest:
		head, plain = m.appendPlain(dst)
	case batchFrame:
		if r := m.ProtoReflect(); !r.IsValid() || len(r.GetUnknown()) > 0 {
			break
		}
		if head, err = m.appendHead(dst); err != nil {
			return nil, nil, fmt.Errorf("perdurepb: encode %T: %w", v, err)
		}
		if batch = m.GetBatch(); len(batch) > 0 {
			head = protowire.AppendVarint(append(head, batchTag), uint64(len(batch)))
		}
		return head, batch, nil
	}
	if plain {
		return head, nil, nil
	}
	m, ok := v.(proto.Message)
	if !ok {
		return nil, nil, fmt.Errorf("perdurepb: encode %T: not a protobuf message", v)
	}
	if head, err = (proto.MarshalOptions{}).MarshalAppend(dst, m); err != nil {
		return nil, nil, fmt.Errorf("perdurepb: encode %T: %w", v, err)
	}
	return head, nil, nil
}

// Unmarshal decodes a message of this contract. data is not kept.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	switch m := v.(type) {
	case *Counted:
		return m.unmarshal(data)
	case *RawFrame:
		m.receive(data)
		return nil
	case *PublishFrame:
		return m.receive(data)
	case batchFrame:
		// A frame of usual size comes in several pieces, so one copy is needed
		// to make a batch contiguous. It is this one.
		return decodeFrame(join(data), m)
	case *recycle.Receiver:
		frame, ok := m.Frame.(batchFrame)
		if !ok {
			return fmt.Errorf("perdurepb: decode %T: not a frame with a batch", m.Frame)
		}
		m.Memory = recycle.Take(data.Len())[:data.Len()]
		data.CopyTo(m.Memory)
		return decodeFrame(m.Memory, frame)
	}
	whole := data.MaterializeToBuffer(pool)
	defer whole.Free()
	b := whole.ReadOnlyData()
	switch m := v.(type) {
	case *OutcomeFrame:
		if *m = (OutcomeFrame{}); m.decodePlain(b) {
			return nil
		}
	case *SubscribeRequest:
		if m.Reset(); m.decodePlain(b) {
			return nil
		}
	}
	m, ok := v.(proto.Message)
	if !ok {
		return fmt.Errorf("perdurepb: decode %T: not a protobuf message", v)
	}
	return unmarshal(b, m)
}

// decodeFrame reads b, which the frame may keep.
func decodeFrame(b []byte, m batchFrame) error {
	if m.decode(b) {
		return nil
	}
	return unmarshal(b, m)
}

// join copies data into one buffer that belongs to the caller.
func join(data mem.BufferSlice) []byte {
	n := data.Len()
	if n == 0 {
		return nil
	}
	b := dirtmake.Bytes(n, n) // not cleared: all of it is written
	data.CopyTo(b)
	return b
}

func unmarshal(b []byte, m proto.Message) error {
	if err := proto.Unmarshal(b, m); err != nil {
		return fmt.Errorf("perdurepb: decode %T: %w", m, err)
	}
	return nil
}

func (m *PublishRequest) appendHead(b []byte) ([]byte, error) {
	var err error
	if m.Open != nil {
		if b, err = appendMessage(b, 1, m.Open); err != nil {
			return nil, err
		}
	}
	b = appendUint(b, 2, m.Sequence)
	b = appendUint(b, 3, uint64(m.Attempt))
	b = appendBool(b, 4, m.Heartbeat)
	b = appendBool(b, 5, m.Transaction)
	b = appendBool(b, 6, m.Close)
	if b = appendUint(b, 7, uint64(m.DelaysFrom)); len(m.DelayMarks) > 0 {
		b = protowire.AppendBytes(protowire.AppendTag(b, 8, protowire.BytesType), m.DelayMarks)
	}
	return b, nil
}

func (m *SubscribeResponse) appendHead(b []byte) ([]byte, error) {
	if head, ok := m.appendPlain(b); ok {
		return head, nil
	}
	var err error
	if m.Opened != nil {
		if b, err = appendMessage(b, 1, m.Opened); err != nil {
			return nil, err
		}
	}
	if m.Settled != nil {
		if b, err = appendMessage(b, 2, m.Settled); err != nil {
			return nil, err
		}
	}
	b = appendBool(b, 3, m.Heartbeat)
	if m.Error != nil {
		if b, err = appendMessage(b, 4, m.Error); err != nil {
			return nil, err
		}
	}
	if m.Delivery != nil {
		if b, err = appendMessage(b, 5, m.Delivery); err != nil {
			return nil, err
		}
	}
	if m.Steered != nil {
		if b, err = appendMessage(b, 6, m.Steered); err != nil {
			return nil, err
		}
	}
	return appendBool(b, 7, m.Rests), nil
}

func (m *BrowseResponse) appendHead(b []byte) ([]byte, error) {
	var err error
	if m.Opened != nil {
		if b, err = appendMessage(b, 1, m.Opened); err != nil {
			return nil, err
		}
	}
	b = appendUint(b, 2, m.NextId)
	if m.Delivery != nil {
		b, err = appendMessage(b, 3, m.Delivery)
	}
	if err != nil || len(m.Moved) == 0 && m.MovedBy == 0 {
		return b, err
	}
	return proto.MarshalOptions{}.MarshalAppend(b, &BrowseResponse{Moved: m.Moved, MovedBy: m.MovedBy})
}

func appendMessage(b []byte, number protowire.Number, m proto.Message) ([]byte, error) {
	b = protowire.AppendTag(b, number, protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(proto.Size(m)))
	return proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(b, m)
}

func appendUint(b []byte, number protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), v)
}

func appendBool(b []byte, number protowire.Number, v bool) []byte {
	return appendUint(b, number, protowire.EncodeBool(v))
}

func (m *PublishRequest) decode(b []byte) bool {
	m.Reset()
	f := fields{rest: b}
	for f.next() {
		switch f.key {
		case 1<<3 | 2:
			m.Open = new(PublishOpen)
			f.bad = proto.Unmarshal(f.bytes, m.Open) != nil
		case 2 << 3:
			m.Sequence = f.varint
		case 3 << 3:
			m.Attempt = uint32(f.varint)
		case 4 << 3:
			m.Heartbeat = protowire.DecodeBool(f.varint)
		case 5 << 3:
			m.Transaction = protowire.DecodeBool(f.varint)
		case 6 << 3:
			m.Close = protowire.DecodeBool(f.varint)
		case 7 << 3:
			m.DelaysFrom = int64(f.varint)
		case 8<<3 | 2:
			m.DelayMarks = f.bytes
		case batchTag:
			m.Batch = f.bytes
		default:
			return false
		}
	}
	return !f.bad
}

func (m *SubscribeResponse) decode(b []byte) bool {
	m.Reset()
	f := fields{rest: b}
	for f.next() {
		var part proto.Message
		switch f.key {
		case 1<<3 | 2:
			m.Opened = new(SubscribeOpened)
			part = m.Opened
		case 2<<3 | 2:
			m.Settled = new(Settled)
			part = m.Settled
		case 3 << 3:
			m.Heartbeat = protowire.DecodeBool(f.varint)
		case 4<<3 | 2:
			m.Error = new(Error)
			part = m.Error
		case 5<<3 | 2:
			m.Delivery = new(Delivery)
			part = m.Delivery
		case 6<<3 | 2:
			m.Steered = new(Steered)
			part = m.Steered
		case 7 << 3:
			m.Rests = protowire.DecodeBool(f.varint)
		case batchTag:
			m.Batch = f.bytes
		default:
			return false
		}
		if part != nil {
			f.bad = proto.Unmarshal(f.bytes, part) != nil
		}
	}
	return !f.bad
}

func (m *BrowseResponse) decode(b []byte) bool {
	m.Reset()
	f := fields{rest: b}
	for f.next() {
		switch f.key {
		case 1<<3 | 2:
			m.Opened = new(BrowseOpened)
			f.bad = proto.Unmarshal(f.bytes, m.Opened) != nil
		case 2 << 3:
			m.NextId = f.varint
		case 3<<3 | 2:
			m.Delivery = new(Delivery)
			f.bad = proto.Unmarshal(f.bytes, m.Delivery) != nil
		case batchTag:
			m.Batch = f.bytes
		default:
			return false
		}
	}
	return !f.bad
}

// fields walks over the fields of a message. It reads only those with numbers up to
// 15, thus with keys of one byte.
type fields struct {
	rest   []byte
	seen   uint16 // numbers that came already
	bad    bool
	key    byte
	varint uint64
	bytes  []byte
}

// next reads one field and reports whether there was one. It ends with bad set
// at the first thing that is not a first field of a known type.
func (f *fields) next() bool {
	if f.bad || len(f.rest) == 0 {
		return false
	}
	f.key = f.rest[0]
	number := f.key >> 3
	if f.key >= 1<<7 || number == 0 || f.seen&(1<<number) != 0 {
		f.bad = true
		return false
	}
	f.seen |= 1 << number
	n := 0
	switch f.key & 7 {
	case byte(protowire.VarintType):
		f.varint, n = protowire.ConsumeVarint(f.rest[1:])
	case byte(protowire.BytesType):
		f.bytes, n = protowire.ConsumeBytes(f.rest[1:])
		// Limit the capacity, so that appending to a field cannot overwrite the next one.
		f.bytes = f.bytes[:len(f.bytes):len(f.bytes)]
	default:
		n = -1
	}
	if n < 0 {
		f.bad = true
		return false
	}
	f.rest = f.rest[1+n:]
	return true
}
