package message

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The headers that servers add to a dead letter: a message that a durable has given up, in the
// dead-letter store of that durable.
const (
	HeaderReason     = "_perdure-reason"     // one of the reasons below, or the text that the subscriber gave
	HeaderDeliveries = "_perdure-deliveries" // how many deliveries have failed
	HeaderStore      = "_perdure-store"      // where the message was
	HeaderDurable    = "_perdure-durable"    // that gave it up
	HeaderID         = "_perdure-id"         // of the message in that store
	HeaderTime       = "_perdure-time"       // when it was stored there, in RFC 3339
	HeaderError      = "_perdure-error"      // the text of the last nack, if it had one
	// HeaderPacked takes the place of HeaderReason in a packed letter; see [Message.Unpack].
	HeaderPacked = "_perdure-packed"
)

const (
	// ReasonDeliveries is the reason of a message that had as many failed deliveries as its
	// durable allows.
	ReasonDeliveries = "max_deliveries"
	// ReasonRejected is the reason of a message that a subscriber rejected without a text.
	ReasonRejected = "rejected"
	// ReasonExpired is the reason of a message whose time to live has ended.
	ReasonExpired = "expired"
	// ReasonDiscarded is the reason of a message beyond a limit of its durable.
	ReasonDiscarded = "discarded"
)

// letterRoom is how much larger a dead letter may be than other messages. It has room for its headers,
// and a packed one for the largest dictionary.
const letterRoom = 96 << 10

// AllowReserved makes the builder accept headers that begin with _perdure, and messages that these
// make a little larger than HardMaxMessageSize. Only servers write such messages; they refuse
// them from clients.
func (b *Builder) AllowReserved() {
	b.reserved, b.maxMessage = true, HardMaxMessageSize+letterRoom
}

// validHeader checks the name of a header that this builder may write.
func (b *Builder) validHeader(name string) error {
	if b.reserved && strings.HasPrefix(name, reservedHeaders) {
		return validText(name)
	}
	return ValidHeader(name)
}

// DropReserved removes the headers that servers have added. Without them, clients can publish the
// message again.
func (m *Message) DropReserved() {
	kept := m.Headers[:0:0]
	for _, h := range m.Headers {
		if !strings.HasPrefix(h.Name, reservedHeaders) {
			kept = append(kept, h)
		}
	}
	m.Headers = kept
}

// AddLetter adds m as a dead letter with further headers, one of which is HeaderReason. The builder
// must allow reserved headers. If m has too many names or items for these, the letter is packed.
func (b *Builder) AddLetter(m Message, headers []Header) error {
	letter := m
	letter.Headers = slices.Concat(m.Headers, headers)
	if err := b.Add(&letter); !errors.Is(err, ErrTooLarge) {
		return err
	}
	var inner Builder
	inner.SetMaxMessageSize(HardMaxMessageSize)
	if err := inner.Add(&m); err != nil {
		return err
	}
	// Release 0.2.0 takes only a message with HeaderReason for a letter. So it never redrives the packed form.
	letter = Message{Key: m.Key, Headers: slices.Clone(headers), Body: inner.AppendTo(nil, Options{})}
	for i := range letter.Headers {
		if h := &letter.Headers[i]; h.Name == HeaderReason {
			h.Name = HeaderPacked
		}
	}
	return b.Add(&letter)
}

// Unpack gives a packed dead letter the form of other letters, and leaves other messages as they are.
// A message that has nearly MaxNames names or maxItems items has no room for the headers of a letter. Its
// letter is packed: the body is a batch with the message. Call DropReserved before you publish it again.
func (m *Message) Unpack() error {
	if _, packed := m.Header(HeaderPacked); !packed {
		return nil
	}
	b, err := ParseBatch(m.Body)
	var inner Message
	if err == nil {
		inner, err = b.Message(0)
	}
	if err != nil {
		return fmt.Errorf("unpack a dead letter: %w", err)
	}
	inner.Headers = slices.Clip(inner.Headers)
	for _, h := range m.Headers {
		if h.Name == HeaderPacked {
			h.Name = HeaderReason
		}
		inner.Headers = append(inner.Headers, h)
	}
	*m = inner
	return nil
}

// ValidateStored checks a batch that a server has stored as Validate does. It accepts dead letters.
func (b Batch) ValidateStored() error {
	return b.validate(HardMaxMessageSize+letterRoom, true)
}
