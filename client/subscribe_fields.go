package client

import (
	"unsafe"

	"github.com/perdure/perdure/message"
)

// Text returns a field that is a string. It reports false if the message has no such field, or if the
// field is of another kind. Text, Int, Float, Bool and Header decode nothing else, and copy nothing.
// So a string keeps all messages in memory that arrived with it: use strings.Clone for one that you store.
func (d Delivery) Text(name string) (string, bool) { return d.Field(name).AsString() }

// Int returns a field that is an integer, as Text returns a string.
func (d Delivery) Int(name string) (int64, bool) { return d.Field(name).AsInt() }

// Float returns a field that is a number, as Text returns a string. It converts an integer, because
// publishers of JSON write 7 for 7.0.
func (d Delivery) Float(name string) (float64, bool) {
	v := d.Field(name)
	if n, ok := v.AsInt(); ok {
		return float64(n), true
	}
	return v.AsFloat()
}

// Bool returns a field that is a boolean, as Text returns a string.
func (d Delivery) Bool(name string) (value, ok bool) { return d.Field(name).AsBool() }

// Field returns a field of any kind: d.Field("due").AsTime(). If the message has no such field, the
// Kind of the result is 0, and its As methods report false. The result shares the bytes of the delivery.
func (d Delivery) Field(name string) message.Value {
	b, pos, ok := d.encoded()
	if !ok {
		return message.Value{}
	}
	return b.Field(pos, name)
}

// Header returns a header, or false if the message has none of this name.
func (d Delivery) Header(name string) (string, bool) {
	b, pos, ok := d.encoded()
	if !ok {
		return "", false
	}
	values := b.HeaderValues(name)
	value, ok := values.Value(pos)
	return sharedText(value), ok
}

// Key returns the key of the message. With a last-value or map durable, it is the durable's key.
func (d Delivery) Key() string {
	if e := d.event(); e != nil {
		return e.GetKey()
	}
	if d.c == nil {
		return ""
	}
	_, _, key := d.c.batch.Control(d.pos)
	return sharedText(key)
}

// encoded returns the batch that has the message, and its position there. Deletions, ends of snapshots
// and values that are only a body have no batch.
func (d Delivery) encoded() (b message.Batch, pos int, ok bool) {
	switch e := d.event(); {
	case d.c == nil || e != nil && len(e.GetMessage()) == 0:
		return b, 0, false
	case e != nil:
		b, err := message.ParseBatch(e.GetMessage())
		return b, 0, err == nil
	}
	return d.c.batch, d.pos, true
}

// sharedText returns received bytes as a string, without a copy. They never change.
func sharedText(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
