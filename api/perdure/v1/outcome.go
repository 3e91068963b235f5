package perdurepb

import "google.golang.org/protobuf/encoding/protowire"

// Nearly every PublishResponse holds nothing but outcomes of stored batches. A publisher of single
// messages gets one for each, so the codec handles them without reflection.

// appendPlain appends the encoding of such a response. ok is false for any other.
func (m *PublishResponse) appendPlain(b []byte) (_ []byte, ok bool) {
	if m.Opened != nil || m.Heartbeat || m.Done != 0 || m.AskedTime != 0 || len(m.unknownFields) > 0 {
		return nil, false
	}
	for _, o := range m.Outcomes {
		if o == nil || o.Error != nil || len(o.Posts)+len(o.Stores)+len(o.Unwanted)+len(o.unknownFields) > 0 || o.Missed != 0 {
			return nil, false
		}
		b = append(b, 2<<3|2, 0)
		from := len(b)
		b = appendUint(b, 1, o.Sequence)
		b = appendUint(b, 2, uint64(o.Attempt))
		b = appendUint(b, 3, o.FirstId)
		b = appendUint(b, 4, uint64(o.Count))
		b = appendBool(b, 5, o.Duplicate)
		b = appendBool(b, 6, o.Interested)
		b[from-1] = byte(len(b) - from) // below 128
	}
	return appendUint(b, 5, uint64(m.Time)), true
}

// decodePlain reads such a response with one outcome. If it reports false, m is undefined.
func (m *PublishResponse) decodePlain(b []byte) bool {
	one := new(struct {
		list    [1]*PublishOutcome
		outcome PublishOutcome
	})
	m.Reset()
	f := fields{rest: b}
	for f.next() {
		switch f.key {
		case 2<<3 | 2:
			one.list[0], m.Outcomes = &one.outcome, one.list[:]
			f.bad = !one.outcome.decodePlain(f.bytes)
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
