package perdurepb

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// A single message causes an outcome, a delivery, a settlement with its answer, and credit. The codec handles
// the usual form of these frames without reflection, and calls that form plain. The bytes are those of the
// generated code, which handles all other forms.
//
// Each appendPlain appends the encoding of a message, and each decodePlain reads one into an empty message.
// Both report whether the message is plain. If it is not, their result is undefined.

// OutcomeFrame receives PublishResponses: Codec decodes into it as into the message. Outcomes and its
// elements are valid only until the frame receives the next response.
type OutcomeFrame struct {
	PublishResponse
	list    [1]*PublishOutcome
	outcome PublishOutcome
}

// DeliveryFrame receives SubscribeResponses: Codec decodes into it as into the message. Settled, Delivery and
// its Ids are valid only until the frame receives the next response. The receiver may keep all other parts.
type DeliveryFrame struct {
	SubscribeResponse
	settled  Settled
	delivery Delivery
	ids      [8]uint64
}

func (m *PublishResponse) appendPlain(b []byte) ([]byte, bool) {
	if m.Opened != nil || m.Heartbeat || m.Done != 0 || m.AskedTime != 0 || len(m.unknownFields) > 0 {
		return nil, false
	}
	for _, o := range m.Outcomes {
		if o == nil || o.Error != nil || len(o.Posts)+len(o.Stores)+len(o.Unwanted)+len(o.unknownFields) > 0 || o.Missed != 0 {
			return nil, false
		}
		from := len(b)
		b = appendUint(beginField(b, 2), 1, o.Sequence)
		b = appendUint(b, 2, uint64(o.Attempt))
		b = appendUint(b, 3, o.FirstId)
		b = appendUint(b, 4, uint64(o.Count))
		b = appendBool(b, 5, o.Duplicate)
		b = endField(appendBool(b, 6, o.Interested), from)
	}
	return appendUint(b, 5, uint64(m.Time)), true
}

func (m *OutcomeFrame) decodePlain(b []byte) bool {
	f := fields{rest: b}
	for f.next() {
		switch f.key {
		case 2<<3 | 2:
			m.list[0], m.Outcomes = &m.outcome, m.list[:]
			f.bad = !m.outcome.decodePlain(f.bytes)
		case 5 << 3:
			m.Time = int64(f.varint)
		default:
			return false
		}
	}
	return !f.bad
}

func (o *PublishOutcome) decodePlain(b []byte) bool {
	f := fields{rest: b}
	for f.next() {
		switch f.key {
		case 1 << 3:
			o.Sequence = f.varint
		case 2 << 3:
			o.Attempt = uint32(f.varint)
		case 3 << 3:
			o.FirstId = f.varint
		case 4 << 3:
			o.Count = uint32(f.varint)
		case 5 << 3:
			o.Duplicate = protowire.DecodeBool(f.varint)
		case 6 << 3:
			o.Interested = protowire.DecodeBool(f.varint)
		default:
			return false
		}
	}
	return !f.bad
}

// appendPlain leaves the batch out.
func (m *SubscribeResponse) appendPlain(b []byte) ([]byte, bool) {
	if m.Opened != nil || m.Heartbeat || m.Rests || m.Error != nil || m.Steered != nil {
		return nil, false
	}
	if s, from := m.Settled, len(b); s != nil {
		if s.Error != nil || len(s.unknownFields) > 0 {
			return nil, false
		}
		b = endField(appendUint(beginField(b, 2), 1, s.Token), from)
	}
	if d, from := m.Delivery, len(b); d != nil {
		if len(d.Counted)+len(d.Ended)+len(d.Possible)+len(d.Lost)+len(d.unknownFields) > 0 || d.Nonpersistent || d.Missed != 0 || d.Lifetime != nil {
			return nil, false
		}
		b = appendPacked(beginField(b, 5), 1, d.Ids)
		b = appendUint(b, 2, uint64(d.Stamp))
		b = appendUint(b, 6, d.Bytes)
		b = appendUint(b, 7, d.AckTimeoutMs)
		b = endField(appendBool(b, 8, d.Awaited), from)
	}
	return b, true
}

// decode implements batchFrame.
func (m *DeliveryFrame) decode(b []byte) bool {
	*m = DeliveryFrame{}
	return m.decodePlain(b) || m.SubscribeResponse.decode(b)
}

func (m *DeliveryFrame) decodePlain(b []byte) bool {
	f := fields{rest: b}
	for f.next() {
		switch f.key {
		case 2<<3 | 2:
			m.Settled = &m.settled
			f.bad = !m.settled.decodePlain(f.bytes)
		case 5<<3 | 2:
			m.Delivery = &m.delivery
			f.bad = !m.delivery.decodePlain(f.bytes, m.ids[:0])
		case batchTag:
			m.Batch = f.bytes
		default:
			return false
		}
	}
	return !f.bad
}

func (s *Settled) decodePlain(b []byte) bool {
	f := fields{rest: b}
	for f.next() {
		if f.key != 1<<3 {
			return false
		}
		s.Token = f.varint
	}
	return !f.bad
}

// decodePlain appends the ids to room.
func (d *Delivery) decodePlain(b []byte, room []uint64) bool {
	f := fields{rest: b}
	for f.next() {
		switch f.key {
		case 1<<3 | 2:
			d.Ids = f.unpack(room)
		case 2 << 3:
			d.Stamp = int64(f.varint)
		case 6 << 3:
			d.Bytes = f.varint
		case 7 << 3:
			d.AckTimeoutMs = f.varint
		case 8 << 3:
			d.Awaited = protowire.DecodeBool(f.varint)
		default:
			return false
		}
	}
	return !f.bad
}

func (m *SubscribeRequest) appendPlain(b []byte) ([]byte, bool) {
	if m.Open != nil || m.Heartbeat || m.Pulse != 0 || m.Close || m.Begun != nil || m.Steer != nil || m.RelayWaits != nil || len(m.unknownFields) > 0 {
		return nil, false
	}
	if s, from := m.Settle, len(b); s != nil {
		if len(s.Nacks)+len(s.Extensions)+len(s.Rejects)+len(s.unknownFields) > 0 {
			return nil, false
		}
		b = appendPacked(beginField(b, 2), 1, s.Acks)
		b = appendUint(b, 3, s.Token)
		b = appendBool(b, 4, s.Now)
		b = endField(appendBool(b, 6, s.Later), from)
	}
	if c, from := m.Credit, len(b); c != nil {
		if c.NonpersistentBytes != 0 || len(c.unknownFields) > 0 {
			return nil, false
		}
		b = appendUint(beginField(b, 3), 1, c.Messages)
		b = appendUint(b, 2, c.Bytes)
		b = endField(appendUint(b, 3, uint64(c.Burst)), from)
	}
	return b, true
}

func (m *SubscribeRequest) decodePlain(b []byte) bool {
	f := fields{rest: b}
	for f.next() {
		switch f.key {
		case 2<<3 | 2:
			m.Settle = new(Settle)
			f.bad = !m.Settle.decodePlain(f.bytes)
		case 3<<3 | 2:
			m.Credit = new(Credit)
			f.bad = !m.Credit.decodePlain(f.bytes)
		default:
			return false
		}
	}
	return !f.bad
}

func (s *Settle) decodePlain(b []byte) bool {
	f := fields{rest: b}
	for f.next() {
		switch f.key {
		case 1<<3 | 2:
			s.Acks = f.unpack(nil)
		case 3 << 3:
			s.Token = f.varint
		case 4 << 3:
			s.Now = protowire.DecodeBool(f.varint)
		case 6 << 3:
			s.Later = protowire.DecodeBool(f.varint)
		default:
			return false
		}
	}
	return !f.bad
}

func (c *Credit) decodePlain(b []byte) bool {
	f := fields{rest: b}
	for f.next() {
		switch f.key {
		case 1 << 3:
			c.Messages = f.varint
		case 2 << 3:
			c.Bytes = f.varint
		case 3 << 3:
			c.Burst = uint32(f.varint)
		default:
			return false
		}
	}
	return !f.bad
}

// beginField appends the key of a length-delimited field with a number up to 15, and one byte for its length.
func beginField(b []byte, number byte) []byte { return append(b, number<<3|2, 0) }

// endField sets the length of the last field, whose key is b[from].
func endField(b []byte, from int) []byte {
	n := uint64(len(b) - from - 2)
	if n >= 1<<7 {
		b = slices.Insert(b, from+2, make([]byte, protowire.SizeVarint(n)-1)...)
	}
	protowire.AppendVarint(b[:from+1], n)
	return b
}

func appendPacked(b []byte, number byte, list []uint64) []byte {
	if len(list) == 0 {
		return b
	}
	from := len(b)
	b = beginField(b, number)
	for _, v := range list {
		b = protowire.AppendVarint(b, v)
	}
	return endField(b, from)
}

// unpack appends the numbers of the present field to list. It counts them first, so it allocates no more
// than the generated code does.
func (f *fields) unpack(list []uint64) []uint64 {
	count := 0
	for _, c := range f.bytes {
		if c < 1<<7 {
			count++
		}
	}
	list = slices.Grow(list, count)
	for b := f.bytes; len(b) > 0; {
		v, n := protowire.ConsumeVarint(b)
		if f.bad = n < 0; f.bad {
			return nil
		}
		list, b = append(list, v), b[n:]
	}
	return list
}
