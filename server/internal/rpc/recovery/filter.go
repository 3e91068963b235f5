package recovery

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// The stores have moved on since the promotion. So the leader finds out for each target of a lost message whether it still exists,
// and whether the message has expired there. The dry run and the recovery use the same filter. It knows no limits; see refusals.go.
//
// For example, billing, mail and audit wanted a message. Mail was deleted, and the message has passed the time to live of audit.
// Only billing gets it.

// The reasons for which a target does not get a message.
const (
	whyRefused   = "refused" // never in a dry run
	whyMissing   = "missing"
	whyExpired   = "expired"
	whyTemporary = "temporary"
	whyGivenUp   = "given-up"
	whyOwnCopy   = "apart"  // it needs a copy of its own, which expires at once
	whyServed    = "served" // it has got the message under its present name
)

// targetFilter decides which targets of one store get each lost message. It is valid within one turn of the group.
type targetFilter struct {
	svc               *service.Core
	st                store.Store
	time              store.StoreTime
	queueStore        string // the store with the queues, if st belongs to a virtual host
	virtual           bool   // st is that store
	isDeadLetterStore bool   // st has the dead letters of a virtual host
	queues            func() queueIndex
}

func newTargetFilter(svc *service.Core, st store.Store, v *catalog.View) *targetFilter {
	messages, letters := virtualHostStores(v, st.Name())
	return &targetFilter{
		svc:               svc,
		st:                st,
		time:              svc.TimeOf(st),
		queueStore:        messages,
		virtual:           st.Name() == messages,
		isDeadLetterStore: st.Name() == letters,
		queues:            sync.OnceValue(func() queueIndex { return indexQueues(svc, st) }),
	}
}

// noopCommand returns a command without an effect. The time of an idle cluster advances only with an entry,
// so the leader logs one before it computes ages.
func noopCommand() []byte { return store.AppendTransact(nil, 0, 0, 1, &statepb.Transact{}) }

// candidate is a lost message with the targets that still need it.
type candidate struct {
	store.LostMessage
	position         int   // in the request of a recovery
	born, ttl        int64 // each may be 0
	deliverAt        int64 // the same
	successors       map[string]string
	deadLetteredFrom string              // see deadLetteredFrom
	deadLetterRoutes map[string][]string // see storeOptions.deadLetterRoutesOf
}

// targetDecision says whether one target gets a message.
type targetDecision struct {
	oldName, name string // they differ for a queue that was declared again
	id            uint64
	why           string // "": it gets the message
	deadLetter    bool   // the message has expired, and becomes a dead letter there
	deletes       bool   // the message has expired, and its key has a value from before it
}

// decision is the filter's result for one message.
type decision struct {
	targets      []targetDecision
	stores       bool
	ttl          int64 // of the stored message
	unretainable bool  // the store has no retention, or the message has expired there
}

func (v decision) has(why string) bool {
	return slices.ContainsFunc(v.targets, func(p targetDecision) bool { return p.why == why })
}

// waits reports whether a later run may serve a target.
func (v decision) waits() bool { return v.has(whyRefused) || v.has(whyMissing) }

// decide chooses the targets that get a message now. refuse may take some away.
func (t *targetFilter) decide(c candidate, refuse func(candidate, []targetDecision)) (v decision) {
	for _, name := range c.Durables {
		v.targets = append(v.targets, t.decideTarget(c, name))
	}
	refuse(c, v.targets)
	retention, exists := t.findTarget(c, statefile.RetainedName)
	v.unretainable = !exists || t.expired(c, retention)
	wanted := !v.unretainable && !c.Unretained
	allWait := v.waits() && !v.has("") // retention then waits with them, and needs no copy of its own
	if len(c.Durables) == 0 || wanted && !allWait {
		v.targets = append(v.targets, t.decideTarget(c, statefile.RetainedName))
		refuse(c, v.targets[len(c.Durables):])
	}
	v.stores = v.has("")
	if !slices.ContainsFunc(v.targets, func(p targetDecision) bool { return p.why == "" && !p.deadLetter }) {
		v.ttl = 1
		return v
	}
	for i, p := range v.targets {
		if p.why == "" && p.deadLetter {
			v.targets[i].why = whyOwnCopy
		}
	}
	if c.ttl > 0 {
		v.ttl = max(1, c.ttl-t.age(c))
	}
	return v
}

func (t *targetFilter) age(c candidate) int64 {
	if c.born == 0 {
		return 0
	}
	return max(0, t.time.Now-c.born)
}

// findTarget returns the durable that stands for one of the old site.
func (t *targetFilter) findTarget(c candidate, name string) (store.Durable, bool) {
	if name == statefile.RetainedName {
		return t.svc.Durable(store.RetainedBy(t.st.ID()))
	}
	if to, ok := strings.CutPrefix(name, statefile.OutletPrefix); ok {
		outlet, exists := t.svc.Machine.Outlet(t.st.ID(), to)
		return outlet.Durable, exists
	}
	d, exists := t.svc.DurableByName(t.st.ID(), name)
	if exists || !t.virtual {
		return d, exists
	}
	return t.svc.DurableByName(t.st.ID(), cmp.Or(c.successors[name], t.queues().durableOf(queueOf(name)), name))
}

// expired reports whether a message has passed its own time to live, or that of a durable.
func (t *targetFilter) expired(c candidate, d store.Durable) bool {
	age, ttl := t.age(c), d.Rules().GetMessageTtl()
	if c.ttl > 0 && age >= c.ttl {
		return true
	}
	if c.deliverAt != 0 && t.svc.CountsFromDue(d) {
		age = min(age, t.time.Since(c.deliverAt))
	}
	return ttl > 0 && age >= ttl
}

func deadLettersOnExpiry(d store.Durable) bool { return d.Letters(store.Expired) && !d.Kind().Keyed() }

func (t *targetFilter) decideTarget(c candidate, name string) targetDecision {
	p := targetDecision{oldName: name, name: name}
	if _, ok := t.buffer(name); ok { // the recovery creates missing buffers
		return p
	}
	d, exists := t.findTarget(c, name)
	if !exists {
		p.why = whyMissing
		return p
	}
	p.name, p.id = d.Name(), d.ID()
	switch {
	case c.Rest && p.name != name && t.st.Served(p.name, c.LostMessage):
		p.why = whyServed
	case !t.expired(c, d):
	case deadLettersOnExpiry(d):
		p.deadLetter = true
	default:
		p.why = whyExpired
		p.deletes = hasValue(d, c.Keys[name]) && t.st.Lost(c.ID)
	}
	return p
}

func hasValue(d store.Durable, key string) bool {
	if !d.Kind().Keyed() {
		return false
	}
	v, ok := d.Value([]byte(key))
	return ok && !v.Deleted
}

// buffer reports whether a durable is a dead-letter buffer of a virtual host.
func (t *targetFilter) buffer(durable string) (deadletter.Buffer, bool) {
	x, ok := deadletter.Parse(durable)
	return x, ok && t.virtual
}

// queueOfDeadLetter returns the queue by which an operator names a lost dead letter in a durable, or "".
// That is the queue which it waits for, or else the one in which it has died.
func (t *targetFilter) queueOfDeadLetter(c candidate, durable string) string {
	if t.isDeadLetterStore {
		return queueOf(c.deadLetteredFrom)
	}
	x, ok := t.buffer(durable)
	if !ok {
		return ""
	}
	if t.queues().awaitedBy(x) != "" {
		return x.To
	}
	return x.From
}
