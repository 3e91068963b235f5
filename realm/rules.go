package realm

import (
	"cmp"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/usertext"
)

// Rules say which messages a durable keeps, and how they are redelivered. A rule that is zero does
// not apply.
type Rules struct {
	MessageTTL time.Duration // a message expires so long after it was published
	DurableTTL time.Duration // of templates: a durable is deleted when it was unused for so long

	MessageLimit  int64 // pending messages
	ByteLimit     int64 // bytes of pending messages
	DiscardNewest bool  // beyond a limit, new messages are dropped instead of the oldest ones
	DiscardRefuse bool  // at a limit, the store refuses the publish, and nothing is dropped
	SpareHeld     bool  // times to live, limits and purges delete no message that a subscriber holds

	MaxDeliveries int             // failed deliveries of one message
	DeadLetter    string          // store of the same cluster that gets the message after them
	DiscardFailed bool            // the message is discarded after them
	Backoff       []time.Duration // before the 2nd, 3rd and so on delivery; the last one also before all later ones
	AckTimeout    time.Duration   // a delivery fails if it is not acknowledged within it

	DeadLetterExpired   bool // expired messages move to DeadLetter too
	DeadLetterDiscarded bool // so do those beyond a limit

	Priorities int    // levels of a shared durable; 0 is maxPriorities if Priority is set
	Priority   string // field that has the level of a message; empty is defaultPriority

	Key      string // field that is the key of a message; if it is empty, the message's Key is
	KeyOrder bool   // messages with one key go to one subscriber at a time, in order

	Redelivery Redelivery    // of the unfinished messages of a group's member
	GroupLease time.Duration // with RedeliverAfterLease; 0 is DefaultGroupLease
}

// Redelivery says who gets the unfinished messages of a member of a fault-tolerant group.
type Redelivery uint8

// The ways of redelivery.
const (
	RedeliverToAny      Redelivery = iota // any subscriber, at once
	RedeliverToGroup                      // only the same group
	RedeliverAfterLease                   // the same group, or any subscriber when the group was gone for its lease
)

var redeliveryWords = []string{"any", "group", "lease"}

func (r Redelivery) String() string { return word(uint8(r)+1, redeliveryWords) }

// DefaultGroupLease is how long messages wait for their group, if the definition gives no time.
const DefaultGroupLease = 30 * time.Second

// Any reports whether any rule is set.
func (r *Rules) Any() bool {
	return r.MessageTTL != 0 || r.DurableTTL != 0 || r.MessageLimit != 0 || r.ByteLimit != 0 || r.DiscardNewest ||
		r.MaxDeliveries != 0 || r.DeadLetter != "" || r.DiscardFailed || len(r.Backoff) > 0 || r.AckTimeout != 0 ||
		r.Key != "" || r.KeyOrder || r.Redelivery != RedeliverToAny || r.GroupLease != 0 ||
		r.DiscardRefuse || r.SpareHeld || r.DeadLetterExpired || r.DeadLetterDiscarded || r.Priorities != 0 || r.Priority != ""
}

// maxPriorities is the most levels that a durable can have in a realm of level 2. It is also their default number.
const maxPriorities = 32

// mostPriorities is that limit from level 3 on.
const mostPriorities = 256

// manyPriorities reports whether a number of levels needs a realm of level 3.
func manyPriorities(n int) bool { return n > maxPriorities }

// defaultPriority is the field that has the level of a message, if the rules name none.
const defaultPriority = "priority"

// Complete returns the rules with the defaults that other rules imply.
func (r *Rules) Complete() Rules {
	out := *r
	if r.Priorities != 0 || r.Priority != "" {
		out.Priorities, out.Priority = cmp.Or(r.Priorities, maxPriorities), cmp.Or(r.Priority, defaultPriority)
	}
	if r.Redelivery == RedeliverAfterLease {
		out.GroupLease = cmp.Or(r.GroupLease, DefaultGroupLease)
	}
	return out
}

// Limited reports whether the rules limit the pending messages.
func (r *Rules) Limited() bool { return r.MessageLimit > 0 || r.ByteLimit > 0 }

// DropsOldest reports whether the rules delete the oldest messages at a limit. Those that become dead letters do not count.
func (r *Rules) DropsOldest() bool {
	return r.Limited() && !r.DiscardNewest && !r.DiscardRefuse && !r.DeadLetterDiscarded
}

// Retention says which messages a store keeps, also if no durable wants them: the newest ones that
// are within all limits. A limit that is 0 does not apply. If all are 0, the store keeps only what
// a durable wants.
type Retention struct {
	Time     time.Duration
	Bytes    int64
	Messages int64
	// Refuse makes Time a promise: at its limit the store refuses publishers, and drops no retained message. In documents it is discard: refuse.
	Refuse bool
}

// Any reports whether the store keeps messages that no durable wants.
func (r Retention) Any() bool { return r.Time != 0 || r.Bytes != 0 || r.Messages != 0 }

func (r Retention) onlyTime() bool { return r.Time != 0 && r.Bytes == 0 && r.Messages == 0 }

// String is empty if the store keeps only what a durable wants.
func (r Retention) String() string {
	if !r.Any() {
		return ""
	}
	return retentionKeys.inBraces(&r)
}

// shown is the value in a plan. It has days, which the canonical document has not.
func (r Retention) shown() string {
	return strings.Replace(r.String(), r.Time.String(), usertext.Duration(r.Time), 1)
}
