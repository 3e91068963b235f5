package topology

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// MaxTime is the longest time to live or to expiry: ten years, as in RabbitMQ.
const MaxTime = 315_360_000_000 * time.Millisecond

// The types of queues. Both are replicated alike.
const (
	classic = "classic"
	quorum  = "quorum"
	stream  = "stream" // is refused
)

// Settings are the arguments of a queue that have an effect. A number that was not given is negative.
type Settings struct {
	Quorum, SingleActive bool
	TTL, Expires         time.Duration
	ConsumerTimeout      time.Duration
	MaxLength, MaxBytes  int64
	Refuses              bool // beyond these limits; otherwise it drops the oldest messages
	Levels               int  // of priorities; 0 for none
	DeliveryLimit        int64
	DeadLetters          bool
	AtLeastOnce          bool // its dead letters stay while they have no route
	DeadExchange         string
	DeadKey              *string // nil keeps the routing keys
}

// HasZeroLimit reports whether a limit of the queue is 0.
func (s *Settings) HasZeroLimit() bool { return s.MaxLength == 0 || s.MaxBytes == 0 }

func settingsOf(args wire.Table) (s Settings) {
	number := func(name string) int64 {
		if n, ok := args.Get(name).Int(); ok {
			return max(n, -1)
		}
		return -1
	}
	milliseconds := func(name string) time.Duration {
		return time.Duration(min(number(name), MaxTime.Milliseconds())) * time.Millisecond
	}
	s.Quorum = args.Get(typeArgument).Plain() == wire.String(quorum) // queueType would format a value of any size
	s.SingleActive = args.Get("x-single-active-consumer").True()
	s.TTL, s.Expires, s.ConsumerTimeout = milliseconds("x-message-ttl"), milliseconds("x-expires"), milliseconds("x-consumer-timeout")
	s.MaxLength, s.MaxBytes, s.Refuses = number("x-max-length"), number("x-max-length-bytes"), args.Get("x-overflow") == wire.String("reject-publish")
	s.DeliveryLimit = number("x-delivery-limit")
	if highest := number("x-max-priority"); highest > 0 {
		s.Levels = int(highest) + 1
	}
	s.DeadExchange, s.DeadLetters = args.Get("x-dead-letter-exchange").Text()
	s.AtLeastOnce = args.Get("x-dead-letter-strategy") == wire.String("at-least-once")
	if key, ok := args.Get("x-dead-letter-routing-key").Text(); ok {
		s.DeadKey = &key
	}
	if s.Quorum && args.Get(rabbitDefaults).True() {
		s.Levels = quorumLevels
		if s.DeadLetters && args.Get("x-delivery-limit").Kind == 0 { // without dead letters, a default would delete messages
			s.DeliveryLimit = quorumDeliveryLimit
		}
	}
	return s
}

func queueType(args wire.Table) string {
	if v := args.Get("x-queue-type"); v.Kind != 0 {
		return v.String()
	}
	return classic
}

// argument is an argument of a queue that RabbitMQ knows. check returns what is wrong with a value, or "".
type argument struct {
	name  string
	only  string // the type of queue that may have it, or "" for all
	check func(wire.Value) string
}

// arguments has those that a declaration checks, and that a repeated one compares. All other names are accepted without effect, as in RabbitMQ.
var arguments = []argument{
	{"x-expires", "", between(1, MaxTime.Milliseconds())},
	{"x-message-ttl", "", between(0, MaxTime.Milliseconds())},
	{"x-dead-letter-exchange", "", exchangeName},
	{"x-dead-letter-routing-key", "", shortText},
	{"x-max-length", "", between(0, math.MaxInt64)},
	{"x-max-length-bytes", "", between(0, math.MaxInt64)},
	{"x-overflow", "", oneOf("drop-head", "reject-publish")},
	{"x-single-active-consumer", "", ofKind(wire.KindBool)},
	{"x-queue-leader-locator", "", oneOf("balanced", "client-local", "random", "least-leaders", "min-masters")},
	{"x-max-priority", classic, between(0, MaxPriority)},
	{"x-queue-mode", classic, oneOf("default", "lazy")},
	{"x-queue-version", classic, between(1, 2)},
	{"x-queue-master-locator", classic, ofKind(wire.KindString)},
	{"x-delivery-limit", quorum, between(math.MinInt64, 999_999)},
	{"x-dead-letter-strategy", quorum, oneOf("at-most-once", "at-least-once")},
	{"x-quorum-initial-group-size", quorum, between(1, math.MaxInt64)},
	{"x-max-in-memory-length", quorum, between(0, math.MaxInt64)},
	{"x-max-in-memory-bytes", quorum, between(0, math.MaxInt64)},
	{"x-max-age", stream, nil},
	{"x-stream-max-segment-size-bytes", stream, nil},
	{"x-initial-cluster-size", stream, nil},
}

func between(least, most int64) func(wire.Value) string {
	return func(v wire.Value) string {
		switch n, ok := v.Int(); {
		case !ok:
			return "expected integer, got " + v.Kind.String()
		case n < least:
			return fmt.Sprintf("it is %d, and must be at least %d", n, least)
		case n > most:
			return fmt.Sprintf("it is %d, and Perdure allows at most %d", n, most)
		}
		return ""
	}
}

func ofKind(k wire.Kind) func(wire.Value) string {
	return func(v wire.Value) string {
		if v.Kind != k {
			return fmt.Sprintf("expected %v, got %v", k, v.Kind)
		}
		return ""
	}
}

func oneOf(words ...string) func(wire.Value) string {
	return func(v wire.Value) string {
		if word, _ := v.Text(); !slices.Contains(words, word) {
			return fmt.Sprintf("it is '%v', and Perdure supports %s", v, strings.Join(words[:len(words)-1], ", ")+" and "+words[len(words)-1])
		}
		return ""
	}
}

func shortText(v wire.Value) string {
	if v.Kind == wire.KindString && len(v.Raw) > wire.MaxShort {
		return fmt.Sprintf("it has %d bytes, and may have %d", len(v.Raw), wire.MaxShort)
	}
	return ofKind(wire.KindString)(v)
}

func exchangeName(v wire.Value) string {
	if name, _ := v.Text(); strings.HasPrefix(name, NativePrefix) {
		return "only a client can publish to an exchange that stands for an endpoint"
	}
	return shortText(v)
}

func invalidArgument(name, what, problem string) error {
	return wire.Errorf(wire.PreconditionFailed, "invalid arg '%s' for %s: %s", name, what, problem)
}

// validate checks the declaration of a new queue. what describes that.
func validate(d *Declaration, what string) error {
	kind := queueType(d.Args)
	if problem := oneOf(classic, quorum)(wire.String(kind)); problem != "" {
		return invalidArgument("x-queue-type", what, problem)
	}
	for _, a := range arguments {
		switch v := d.Args.Get(a.name); {
		case v.Kind == 0:
		case a.only != "" && a.only != kind:
			return invalidArgument(a.name, what, "it is only for queues of the type "+a.only)
		case a.check(v) != "":
			return invalidArgument(a.name, what, a.check(v))
		}
	}
	if s := settingsOf(d.Args); s.DeadKey != nil && !s.DeadLetters {
		return invalidArgument("x-dead-letter-routing-key", what, "routing_key_but_no_dlx_defined")
	} else if s.DeadKey != nil && s.DeadExchange == "" && strings.HasPrefix(*s.DeadKey, NativePrefix) {
		return invalidArgument("x-dead-letter-routing-key", what, "the default exchange does not lead to a name that stands for a durable")
	}
	for _, p := range []struct {
		name string
		has  bool
	}{{"server-named", d.Generated}, {"auto-delete", d.AutoDelete}, {"exclusive-owner", d.Exclusive}, {"non-durable", !d.Durable}} {
		if p.has && kind == quorum {
			return wire.Errorf(wire.PreconditionFailed, "invalid property '%s' for %s: it is of the type quorum", p.name, what)
		}
	}
	return nil
}

// difference is a property or an argument in a repeated declaration, and in the first one.
type difference struct {
	name              string
	received, current wire.Value
}

func differences(q, old *Queue) []difference {
	kind := queueType(old.Args)
	all := []difference{
		{"durable", wire.Bool(q.Durable), wire.Bool(old.Durable)}, {"auto_delete", wire.Bool(q.AutoDelete), wire.Bool(old.AutoDelete)},
		{"x-queue-type", wire.String(queueType(q.Args + old.Policy)), wire.String(kind)}, // a policy has the default type of an imported vhost
	}
	for _, a := range arguments {
		if a.only == "" || a.only == kind {
			all = append(all, difference{a.name, q.Args.Get(a.name), old.Args.Get(a.name)})
		}
	}
	return all
}

// inequivalent returns the error for the first of the values that differ, or nil.
func inequivalent(what string, all []difference) error {
	show := func(v wire.Value) string {
		if v.Kind == 0 {
			return "none"
		}
		return "'" + v.String() + "'"
	}
	for _, d := range all {
		if d.received.Plain() != d.current.Plain() {
			text := fmt.Sprintf("inequivalent arg '%s' for %s: received %s but current is %s", d.name, what, show(d.received), show(d.current))
			return &wire.Error{Code: wire.PreconditionFailed, Text: text, Inequivalent: true}
		}
	}
	return nil
}
