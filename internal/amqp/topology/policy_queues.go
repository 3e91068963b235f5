package topology

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/amqp/wire"
)

const (
	// changingMark is in Queue.Policy while the rules of the durable may differ from the entry.
	changingMark = "changing"
	// unchangedMark then has the Limits that no unfinished change concerns.
	unchangedMark = "unchanged"
)

// takesReplies reports whether q is a hidden queue of direct reply-to. RabbitMQ has no queue there, so no policy applies.
func (q *Queue) takesReplies() bool { return strings.HasPrefix(q.Name, "amq.rabbitmq.reply-to.") }

// Wanted returns a queue as the policies want it. That is q itself if it needs no change.
// A queue keeps the values of an import until a policy matches it. An operator policy replaces only its own keys.
func (s PolicySet) Wanted(q *Queue) *Queue {
	if q.takesReplies() {
		return q
	}
	effect, overrides := s.ForQueue(q.Name, q.Args)
	governed := effect != (Effect{})
	if !governed && !q.Governed {
		return q
	}
	inherited := q.inheritedUnder(effect)
	overrides = keeping(overrides+inherited, q.Policy, typeArgument)
	if overrides == q.Policy && effect == q.Effect && governed == q.Governed && q.Hindrance == "" {
		return q
	}
	wanted := q.WithPolicy(overrides)
	wanted.Effect, wanted.Governed, wanted.Hindrance = effect, governed, ""
	wanted.Inherited = inherited
	return wanted
}

func (q *Queue) inheritedUnder(effect Effect) wire.Table {
	if effect.Policy != "" {
		return ""
	}
	values := q.ImportedValues()
	for key := range effect.Definition.All() {
		values = values.Without("x-" + key)
	}
	return values
}

// Values returns Policy without the type of the queue, and without marks.
func (q *Queue) Values() wire.Table {
	return wire.NewTable(slices.DeleteFunc(q.Policy.Fields(), func(f wire.Field) bool { return f.Name == typeArgument || !strings.HasPrefix(f.Name, "x-") })...)
}

// ImportedValues returns those of Values that come from an import.
func (q *Queue) ImportedValues() wire.Table {
	if q.Governed {
		return q.Inherited
	}
	return q.Values()
}

// Limits is a set of the settings that both a policy and perdure durable change can give a queue.
type Limits int64

// The members of Limits. Entries store these numbers.
const (
	LimitLength Limits = 1 << iota
	LimitBytes
	LimitTTL
	LimitDeliveries

	AllLimits = LimitLength | LimitBytes | LimitTTL | LimitDeliveries
)

// Unchanged returns the limits that neither another policy nor an unfinished change concerns.
func (q *Queue) Unchanged(policy wire.Table) Limits {
	same, next := AllLimits, q.WithPolicy(policy)
	if q.Changing() {
		stored, _ := q.Policy.Get(unchangedMark).Int()
		same = Limits(stored)
	}
	if next.MaxLength != q.MaxLength {
		same &^= LimitLength
	}
	if next.MaxBytes != q.MaxBytes {
		same &^= LimitBytes
	}
	if next.TTL != q.TTL {
		same &^= LimitTTL
	}
	if next.DeliveryLimit != q.DeliveryLimit {
		same &^= LimitDeliveries
	}
	return same
}

// keeping adds some fields of an old policy to a new one.
func keeping(policy, old wire.Table, names ...string) wire.Table {
	return policy.With(slices.DeleteFunc(old.Fields(), func(f wire.Field) bool { return !slices.Contains(names, f.Name) })...).Sorted()
}

// WithLettersOf returns a copy of the queue whose dead letters go where the policy of old sends them.
func (q *Queue) WithLettersOf(old *Queue) *Queue {
	return q.WithPolicy(keeping(q.Policy, old.Policy, "x-"+deadExchange, "x-"+deadKey, "x-"+deadStrategy))
}

// Towards returns what the entry has while the queue gets another policy. That has both policies, so the dead letters of either find their exchange.
// It also has a mark, so that it equals no policy: after a failure, the change is repeated.
func (q *Queue) Towards(policy wire.Table) wire.Table {
	both := q.Policy
	if policy.Get("x-"+deadExchange).Kind != 0 { // the old key may lead nowhere at the new exchange
		both = both.Without("x-" + deadKey)
	}
	unchanged := wire.Field{Name: unchangedMark, Value: wire.Int(int64(q.Unchanged(policy)))}
	return both.With(append(policy.Fields(), unchanged, wire.Field{Name: changingMark, Value: wire.Bool(true)})...)
}

// Changing reports whether the entry has the result of Towards.
func (q *Queue) Changing() bool { return q.Policy.Get(changingMark).True() }

// Unmarked returns Policy as users see it: without the marks of Towards.
func (q *Queue) Unmarked() wire.Table { return q.Policy.Without(changingMark, unchangedMark) }

// Unfinished yields the queues that have begun to follow their policies, and are changing or hindered.
func (t *Topology) Unfinished() iter.Seq[*Queue] { return maps.Values(t.unfinished) }

// Lowered says which limits have become stricter, and so may remove waiting messages.
type Lowered struct{ Length, Bytes, TTL, Expires, Deliveries bool }

// LoweredFrom compares settings with earlier ones.
func (s *Settings) LoweredFrom(old *Settings) Lowered {
	lower := func(now, before int64) bool { return now >= 0 && (before < 0 || now < before) }
	drops := func(now, before int64) bool {
		return !s.Refuses && now > 0 && (old.Refuses || before == 0 || lower(now, before))
	}
	return Lowered{
		Length: drops(s.MaxLength, old.MaxLength), Bytes: drops(s.MaxBytes, old.MaxBytes), Deliveries: lower(s.DeliveryLimit, old.DeliveryLimit),
		TTL: lower(int64(s.TTL), int64(old.TTL)), Expires: lower(int64(s.Expires), int64(old.Expires)),
	}
}

// WithoutByteLimit returns a copy of the queue whose first limit of bytes must wait. If that limit replaces the length limit of old,
// the copy keeps the latter, so that it has one of the two. A queue that has refused publishes at its limit still refuses them.
func (q *Queue) WithoutByteLimit(old *Queue) *Queue {
	policy := q.Policy.Without("x-max-length-bytes")
	if q.MaxLength < 0 && old.MaxLength >= 0 {
		policy = keeping(policy, old.Policy, "x-max-length")
		if old.Refuses {
			policy = keeping(policy, old.Policy, "x-overflow")
		}
	}
	return q.WithPolicy(policy)
}
