package durable

import (
	"fmt"

	"github.com/perdure/perdure/message"
)

// Kind is how a durable shares its messages among subscribers. The numbers are
// part of the state format.
type Kind uint8

const (
	// KindStandard is one subscriber at a time; the newest wins.
	KindStandard Kind = 1
	// KindShared gives each message to one of many subscribers.
	KindShared Kind = 2
	// KindLastValue keeps the newest message of each key, for any number of readers.
	KindLastValue Kind = 3
	// KindMap is a table: the newest message of each key, which clients read and write.
	KindMap Kind = 4
)

// Valid reports whether k is a known kind.
func (k Kind) Valid() bool { return k >= KindStandard && k <= KindMap }

// First reports whether release 0.1.0 knows the kind too.
func (k Kind) First() bool { return k == KindStandard || k == KindShared }

// Keyed reports whether a durable of kind k keeps only the newest message of each key.
func (k Kind) Keyed() bool { return k == KindLastValue || k == KindMap }

// String returns the word that realm definitions use.
func (k Kind) String() string {
	switch k {
	case KindStandard:
		return "standard"
	case KindShared:
		return "shared"
	case KindLastValue:
		return "last-value"
	case KindMap:
		return "map"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// DefaultPrefetch is how many unacknowledged messages a subscriber of a durable of kind
// k may hold by default.
func (k Kind) DefaultPrefetch() uint32 {
	if k == KindShared {
		return 256
	}
	return 1024
}

// Options are the properties of a new durable.
type Options struct {
	Kind Kind
	// Matcher is the canonical text of the matcher; "" wants every message.
	Matcher string
	// Prefetch is the most messages that one subscriber holds unacknowledged;
	// 0 is [Kind.DefaultPrefetch].
	Prefetch uint32
}

// Canonical validates o and returns it with all defaults filled in and the matcher in
// canonical form. It also returns the parsed matcher, which is nil if the durable wants
// every message.
func (o Options) Canonical() (Options, *message.Matcher, error) {
	return o.canonical(message.ParseStoredMatcher)
}

// CanonicalBasic is Canonical as in release 0.2.0: it refuses a matcher with lists or operators.
func (o Options) CanonicalBasic() (Options, *message.Matcher, error) {
	return o.canonical(message.ParseBasicMatcher)
}

func (o Options) canonical(parse func(string) (*message.Matcher, error)) (Options, *message.Matcher, error) {
	if !o.Kind.Valid() {
		return o, nil, fmt.Errorf("durable: %v is not known; want standard, shared, last-value or map", o.Kind)
	}
	if o.Prefetch == 0 {
		o.Prefetch = o.Kind.DefaultPrefetch()
	}
	if o.Matcher == "" {
		return o, nil, nil
	}
	m, err := parse(o.Matcher)
	if err != nil {
		return o, nil, fmt.Errorf("durable: matcher: %w", err)
	}
	o.Matcher = m.String()
	if o.Matcher == "{}" {
		o.Matcher, m = "", nil
	}
	return o, m, nil
}
