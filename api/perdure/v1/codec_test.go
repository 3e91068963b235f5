package perdurepb_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// frames are the messages that the codec treats by hand, and one that it does
// not.
func frames() []proto.Message {
	unknown := &perdurepb.PublishRequest{Sequence: 1, Batch: []byte("x")}
	unknown.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 99, protowire.VarintType), 7))
	return []proto.Message{
		&perdurepb.PublishRequest{},
		&perdurepb.PublishRequest{Heartbeat: true},
		&perdurepb.PublishRequest{Open: &perdurepb.PublishOpen{Endpoint: "flights", Session: 1 << 63, Epoch: 3, Name: "é"}},
		&perdurepb.PublishRequest{Sequence: 1, Attempt: 1, Batch: []byte("batch")},
		&perdurepb.PublishRequest{Sequence: 1<<64 - 1, Attempt: 1<<32 - 1, Heartbeat: true, Open: &perdurepb.PublishOpen{}, Batch: bytes.Repeat([]byte{7}, 70_000)},
		unknown,
		&perdurepb.PublishResponse{},
		&perdurepb.PublishResponse{Time: -1, Outcomes: []*perdurepb.PublishOutcome{{Sequence: 1<<64 - 1, Attempt: 1<<32 - 1, FirstId: 1<<64 - 1, Count: 1<<32 - 1, Duplicate: true, Interested: true}}},
		&perdurepb.PublishResponse{Outcomes: []*perdurepb.PublishOutcome{{Sequence: 1}, {}, {Sequence: 3}}},
		&perdurepb.SubscribeResponse{},
		&perdurepb.SubscribeResponse{Opened: &perdurepb.SubscribeOpened{Subscription: 9, Durable: "audit", Kind: perdurepb.Kind_KIND_SHARED, Created: true}},
		&perdurepb.SubscribeResponse{Heartbeat: true},
		&perdurepb.SubscribeResponse{Heartbeat: true, Rests: true},
		&perdurepb.SubscribeResponse{Settled: &perdurepb.Settled{Token: 5, Error: &perdurepb.Error{Reason: perdurepb.Reason_REASON_NOT_OWNER}}},
		&perdurepb.SubscribeResponse{Error: &perdurepb.Error{Message: "x", Leader: &perdurepb.Leader{Server: "s1"}}, Batch: []byte{1}},
		&perdurepb.SubscribeResponse{
			Delivery: &perdurepb.Delivery{Ids: []uint64{1, 500}, Stamp: -1, Counted: []uint32{3}, Ended: []uint32{1}, Possible: []uint32{0}, Bytes: 64_000},
			Batch:    bytes.Repeat([]byte("m"), 64_000),
		},
		&perdurepb.SubscribeResponse{Settled: &perdurepb.Settled{Token: 1<<64 - 1}},
		&perdurepb.SubscribeResponse{Delivery: &perdurepb.Delivery{Ids: ids(2), Stamp: -1, Bytes: 600, AckTimeoutMs: 30_000, Awaited: true}, Batch: []byte("m")},
		&perdurepb.SubscribeResponse{Delivery: &perdurepb.Delivery{Ids: ids(20)}, Batch: []byte("m")},
		&perdurepb.SubscribeRequest{},
		&perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Acks: ids(2), Token: 1<<64 - 1, Now: true, Later: true}},
		&perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Acks: ids(18), Token: 1}, Credit: &perdurepb.Credit{Messages: 9}},
		&perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Acks: ids(8192), Token: 1}},
		&perdurepb.SubscribeRequest{Credit: &perdurepb.Credit{Messages: 1<<64 - 1, Bytes: 1<<64 - 1, Burst: 1<<32 - 1}},
		&perdurepb.BrowseResponse{},
		&perdurepb.BrowseResponse{Opened: &perdurepb.BrowseOpened{Server: "s1", Lineage: 1 << 63}},
		&perdurepb.BrowseResponse{NextId: 1<<64 - 1},
		&perdurepb.BrowseResponse{Delivery: &perdurepb.Delivery{Ids: []uint64{1, 3}}, Batch: bytes.Repeat([]byte("m"), 64_000)},
		&perdurepb.ResolveRequest{Endpoint: "flights"},
	}
}

// ids returns n ids that take seven bytes each.
func ids(n uint64) (list []uint64) {
	for i := range n {
		list = append(list, 1<<48+i)
	}
	return list
}

// withOneField returns messages of the type of m. Each has one field, also in its parts, or an unknown one.
// So the codec cannot forget a new field.
func withOneField(m protoreflect.Message, depth int) (all []protoreflect.Message) {
	for fields, i := m.Descriptor().Fields(), 0; i < fields.Len(); i++ {
		f := fields.Get(i)
		var values []protoreflect.Value
		if f.Message() == nil {
			values = append(values, protoreflect.ValueOf(map[protoreflect.Kind]any{
				protoreflect.BoolKind: true, protoreflect.Uint32Kind: uint32(1), protoreflect.Uint64Kind: uint64(1), protoreflect.Int64Kind: int64(1),
				protoreflect.BytesKind: []byte{1}, protoreflect.StringKind: "x", protoreflect.EnumKind: protoreflect.EnumNumber(1),
				protoreflect.Fixed64Kind: uint64(1),
			}[f.Kind()]))
		} else {
			part := m.NewField(f)
			if f.IsList() {
				part = part.List().NewElement()
			}
			if values = append(values, part); depth > 0 {
				for _, filled := range withOneField(part.Message(), depth-1) {
					values = append(values, protoreflect.ValueOf(filled))
				}
			}
		}
		for _, v := range values {
			one := m.New()
			if all = append(all, one); f.IsList() {
				one.Mutable(f).List().Append(v)
			} else {
				one.Set(f, v)
			}
		}
	}
	unknown := m.New()
	unknown.SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 7))
	return append(all, unknown)
}

// allFrames returns frames, and each field of the frames that have a plain form.
func allFrames() []proto.Message {
	all := frames()
	for _, m := range []proto.Message{new(perdurepb.PublishResponse), new(perdurepb.SubscribeRequest), new(perdurepb.SubscribeResponse)} {
		for _, one := range withOneField(m.ProtoReflect(), 1) {
			all = append(all, one.Interface())
		}
	}
	return all
}

// receivers returns one of each type that the codec decodes by hand.
func receivers() []proto.Message {
	return []proto.Message{
		new(perdurepb.PublishRequest), new(perdurepb.PublishFrame), new(perdurepb.OutcomeFrame), new(perdurepb.SubscribeRequest),
		new(perdurepb.SubscribeResponse), new(perdurepb.DeliveryFrame), new(perdurepb.BrowseResponse),
	}
}

// TestCodecSpeaksProtobuf checks both directions against gRPC's own encoding. The receivers still hold the frame before.
func TestCodecSpeaksProtobuf(t *testing.T) {
	codec, used := perdurepb.Codec(), receivers()
	for _, m := range allFrames() {
		want, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		encoded, err := codec.Marshal(m)
		if err != nil || !bytes.Equal(encoded.Materialize(), want) {
			t.Fatalf("codec writes other bytes than protobuf for %v: %v", m, err)
		}
		counted := -1
		head, batch, err := perdurepb.Append([]byte("before"), &perdurepb.Counted{Message: m, Count: func(n int) { counted = n }})
		if err != nil || string(head)+string(batch) != "before"+string(want) || counted != len(want) {
			t.Fatalf("Append writes other bytes than protobuf for %v, and counts %d of %d: %v", m, counted, len(want), err)
		}
		for _, got := range append(used, m.ProtoReflect().New().Interface()) {
			if got.ProtoReflect().Descriptor() != m.ProtoReflect().Descriptor() {
				continue
			}
			for _, data := range []mem.BufferSlice{encoded, split(want)} {
				if err := codec.Unmarshal(data, got); err != nil || !proto.Equal(m, got) {
					t.Errorf("%T reads %v of %v: %v", got, got, m, err)
				}
			}
		}
	}
}

// TestPlainFramesAllocateLittle shows that the frames of a single message do not reach the generated code.
func TestPlainFramesAllocateLittle(t *testing.T) {
	for _, c := range []struct {
		sent, received proto.Message
		most           float64
	}{
		{&perdurepb.PublishResponse{Outcomes: []*perdurepb.PublishOutcome{{Sequence: 1, FirstId: 1 << 48}}}, new(perdurepb.OutcomeFrame), 0},
		{&perdurepb.SubscribeResponse{Delivery: &perdurepb.Delivery{Ids: ids(2), Bytes: 1}, Batch: []byte("m")}, new(perdurepb.DeliveryFrame), 1},
		{&perdurepb.SubscribeResponse{Settled: &perdurepb.Settled{Token: 1}}, new(perdurepb.DeliveryFrame), 1},
	} {
		room := make([]byte, 0, 100)
		head, batch, _ := perdurepb.Append(nil, c.sent)
		data := mem.BufferSlice{mem.SliceBuffer(append(head, batch...))}
		n := testing.AllocsPerRun(10, func() {
			_, _, err := perdurepb.Append(room, c.sent)
			if err := errors.Join(err, perdurepb.Codec().Unmarshal(data, c.received)); err != nil {
				t.Fatal(err)
			}
		})
		if n > c.most {
			t.Errorf("%v: %v allocations, at most %v", c.sent, n, c.most)
		}
	}
}

// split cuts b into three buffers, as HTTP/2 frames would.
func split(b []byte) mem.BufferSlice {
	i, j := len(b)/3, 2*len(b)/3
	return mem.BufferSlice{mem.SliceBuffer(b[:i]), mem.SliceBuffer(b[i:j]), mem.SliceBuffer(b[j:])}
}

func TestCodecSendsTheCallersBatch(t *testing.T) {
	batch := []byte("a batch")
	for _, m := range []proto.Message{
		&perdurepb.PublishRequest{Sequence: 1, Batch: batch},
		&perdurepb.SubscribeResponse{Delivery: &perdurepb.Delivery{Bytes: 1}, Batch: batch},
		&perdurepb.BrowseResponse{Delivery: &perdurepb.Delivery{Ids: []uint64{1, 1}}, Batch: batch},
	} {
		encoded, err := perdurepb.Codec().Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		last := encoded[len(encoded)-1].ReadOnlyData()
		if &last[0] != &batch[0] || len(last) != len(batch) {
			t.Errorf("%T: the batch was copied", m)
		}
	}
}

func TestCodecKeepsNothingOfWhatItRead(t *testing.T) {
	wire, err := proto.Marshal(&perdurepb.PublishRequest{Sequence: 1, Batch: []byte("batch")})
	if err != nil {
		t.Fatal(err)
	}
	var got perdurepb.PublishRequest
	if err := perdurepb.Codec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(wire)}, &got); err != nil {
		t.Fatal(err)
	}
	clear(wire)
	if string(got.Batch) != "batch" {
		t.Errorf("batch is %q after gRPC took its buffer back", got.Batch)
	}
}

func TestCodecRefusesWhatIsNotProtobuf(t *testing.T) {
	codec := perdurepb.Codec()
	if _, err := codec.Marshal("text"); err == nil {
		t.Error("encoded a string")
	}
	if err := codec.Unmarshal(nil, new(string)); err == nil {
		t.Error("decoded into a string")
	}
	truncated := mem.BufferSlice{mem.SliceBuffer([]byte{15<<3 | 2, 200, 1, 'x'})}
	if err := codec.Unmarshal(truncated, new(perdurepb.PublishRequest)); err == nil {
		t.Error("decoded a truncated batch")
	}
}

// FuzzCodec holds the codec to the generated code: both accept the same bytes, read
// the same message from them, and write the same bytes for that message.
func FuzzCodec(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, m := range frames() {
		wire, err := proto.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}
		wire = wire[:min(len(wire), 200)]
		f.Add(wire)
		if len(wire) > 0 {
			flipped := bytes.Clone(wire)
			flipped[random.IntN(len(flipped))] ^= 1 << random.IntN(8)
			f.Add(flipped)
		}
		f.Add(append(bytes.Clone(wire), wire...))
	}
	f.Fuzz(func(t *testing.T, wire []byte) {
		for _, m := range receivers() {
			want := m.ProtoReflect().New().Interface()
			wantErr := proto.Unmarshal(wire, want)
			err := perdurepb.Codec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(wire)}, m)
			if (err == nil) != (wantErr == nil) {
				t.Fatalf("codec says %v, protobuf %v", err, wantErr)
			}
			if err == nil && !proto.Equal(m, want) {
				t.Fatalf("codec reads %v, protobuf %v", m, want)
			}
			if err != nil {
				continue
			}
			again, err := perdurepb.Codec().Marshal(want)
			same, wantErr := proto.Marshal(want)
			if err != nil || wantErr != nil || !bytes.Equal(again.Materialize(), same) {
				t.Fatalf("codec writes %x, protobuf %x: %v, %v", again.Materialize(), same, err, wantErr)
			}
		}
	})
}
