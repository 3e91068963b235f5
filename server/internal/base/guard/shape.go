package guard

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// An entry of a list takes two bytes in a request, and up to a hundred when it is decoded. So the
// server counts entries before it decodes. These limits only protect its memory. Handlers have the
// exact ones, and explain them better.

const (
	// maxText bounds a text in a request, in bytes. A request that is no larger needs no check.
	maxText = 4 << 10
	// maxEntries bounds the entries of a repeated field, in all parts of a request together.
	maxEntries = 1 << 14
	// maxIDs takes its place for ids of which the manual names no limit.
	maxIDs = 1 << 20
)

// longTexts are the fields that may be longer than maxText, by name.
var longTexts = map[protoreflect.Name]int{"matcher": 2 * message.MaxMatcherSize, "definition": documentRequest}

// longLists are the fields that may have more entries than maxEntries.
var longLists = map[protoreflect.FullName]int{
	"perdure.v1.Settle.acks":              2 * streaming.MaxSettled,
	"perdure.v1.TakeRequest.abandon":      2 * streaming.MaxSettled,
	"perdure.v1.TakeRequest.hurry":        2 * streaming.MaxSettled,
	"perdure.v1.Begun.ids":                2 * streaming.MaxSettled,
	"perdure.v1.Holder.held":              streaming.MaxHeldRanges,
	"perdure.v1.LetterFilter.ids":         maxIDs,
	"perdure.v1.Transaction.Acked.ranges": maxIDs,
}

// CheckShape checks the texts and lists of an encoded message of the same type as m. It returns about
// how many bytes the lists take when they are decoded.
func CheckShape(b []byte, m proto.Message) (cost int, _ *fault.Fault) {
	var s shape
	f := s.message(b, m.ProtoReflect().Descriptor())
	return s.cost, f
}

// shape is what CheckShape has found so far.
type shape struct {
	cost  int
	lists [16]list // no request has more repeated fields; a test checks that
}

type list struct {
	field         protoreflect.FieldDescriptor
	entries, most int
}

func (s *shape) message(b []byte, d protoreflect.MessageDescriptor) *fault.Fault {
	fields := d.Fields()
	for len(b) > 0 {
		number, kind, tag := protowire.ConsumeTag(b)
		n := tag
		if tag >= 0 {
			n = protowire.ConsumeFieldValue(number, kind, b[tag:])
		}
		if n < 0 {
			return invalidRequest("the request does not decode: %s: %v", d.Name(), protowire.ParseError(n))
		}
		var content []byte
		if kind == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(b[tag:])
		}
		b = b[tag+n:]
		if field := fields.ByNumber(number); field != nil {
			if f := s.field(field, content); f != nil {
				return f
			}
		}
	}
	return nil
}

// field checks one occurrence of a field. A single number has no content.
func (s *shape) field(field protoreflect.FieldDescriptor, content []byte) *fault.Fault {
	entries, each := 1, 8
	switch field.Kind() {
	case protoreflect.MessageKind:
		if f := s.message(content, field.Message()); f != nil {
			return f
		}
		each = 128
	case protoreflect.StringKind:
		if len(content) > maxText && len(content) > longTexts[field.Name()] {
			return invalidRequest("field %s has %d bytes, and the limit is %d; shorten it", field.FullName(), len(content), max(maxText, longTexts[field.Name()]))
		}
		each = 32
	case protoreflect.BytesKind:
		each = 32
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		entries = max(1, len(content)/4)
	default:
		entries = max(1, varints(content))
	}
	if field.Cardinality() != protoreflect.Repeated {
		return nil
	}
	l := s.list(field)
	s.cost += entries * each
	if l.entries += entries; l.entries > l.most {
		return invalidRequest("field %s has more than %d entries; send several requests", field.FullName(), l.most)
	}
	return nil
}

func (s *shape) list(field protoreflect.FieldDescriptor) *list {
	i := 0
	for s.lists[i].field != nil && s.lists[i].field != field {
		i++
	}
	if s.lists[i].field == nil {
		s.lists[i] = list{field: field, most: cmp.Or(longLists[field.FullName()], maxEntries)}
	}
	return &s.lists[i]
}

// varints counts packed numbers.
func varints(b []byte) (n int) {
	for _, c := range b {
		if c < 0x80 {
			n++
		}
	}
	return n
}

const (
	// listsInAll bounds the decoded lists of all requests together, in bytes. It has room for several of the largest.
	listsInAll = 64 << 20
	// listUnit is the size of a place in a listRoom. Smaller lists need none.
	listUnit = 256 << 10
)

// listRoom makes requests with long lists wait for each other. The meter cannot do that: it sees
// only their encoded size.
type listRoom struct {
	turn   streaming.Window // of the request that is taking places
	places streaming.Window
}

func newListRoom() *listRoom {
	return &listRoom{turn: make(streaming.Window, 1), places: make(streaming.Window, listsInAll/listUnit)}
}

// take waits until there is room for some bytes. The room is free again when ctx ends, or when the caller
// calls free. free is nil if no room was needed.
func (r *listRoom) take(ctx context.Context, bytes int) (free func(), err error) {
	n := min(bytes/listUnit, cap(r.places))
	if n == 0 {
		return nil, nil
	}
	if err := r.turn.Acquire(ctx); err != nil {
		return nil, err
	}
	defer r.turn.Release(1)
	for i := range n {
		if err := r.places.Acquire(ctx); err != nil {
			r.places.Release(i)
			return nil, err
		}
	}
	stop := context.AfterFunc(ctx, func() { r.places.Release(n) })
	return func() {
		if stop() {
			r.places.Release(n)
		}
	}, nil
}
