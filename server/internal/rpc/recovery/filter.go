package recovery

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// A recovery only adds. So the leader decides for each target of a lost message whether it gets the message now.
// The dry run and the recovery use the same filter. It sees one moment, so the state machine checks the capacity again.
//
// A target that has been full once stays so, which keeps its messages in order. For example, a queue with room for 2 has lost 5 messages,
// and the first has expired. It gets the second and the third, and the last two wait for a later run.

// The reasons for which a target does not get a message.
const (
	whyFull      = "full"
	whyMissing   = "missing"
	whyExpired   = "expired"
	whyTemporary = "temporary"
	whyGivenUp   = "given-up"
	whyOwnCopy   = "apart"  // it needs a copy of its own, which expires at once
	whyServed    = "served" // it has got the message under its present name
)

// targetFilter decides which targets of one store get each lost message. It is valid within one turn of the group.
type targetFilter struct {
	svc                 *service.Service
	st                  store.Store
	time                store.StoreTime
	virtual             bool
	isDeadLetterStore   bool // the store has the dead letters of a virtual host
	links               *linkCapacity
	deadLetters         func() *pendingDeadLetters
	sources             func() []linkPath // that end at the store
	inFlightDeadLetters func() amount     // see deadLettersBoundFor
	queues              func() queueIndex
	deadLetterLimits    map[uint64][]deadLetterLimit // by the durable in which the messages expire

	fullDeadLetterTargets []string          // the labels of the durables that had no capacity for dead letters
	reserved              map[string]amount // the capacity that earlier messages take, by qualifiedLabel
	tentative             map[string]amount // likewise, for the earlier targets of the present message
	refusing              []string          // the labels of the targets that wait for a refusing durable downstream
	full                  map[string]bool   // by label
	advice                []string          // for the report of a dry run
	awaitsInFlight        bool              // a target is full only because of messages that may be in flight
	orderBackPressure     bool              // linkOrderLabel is full only because of targets that refuse
}

func newTargetFilter(svc *service.Service, st store.Store, v *catalog.View, links *linkCapacity) *targetFilter {
	messages, letters := virtualHostStores(v, st.Name())
	return &targetFilter{
		svc: svc, st: st, time: svc.TimeOf(st), reserved: map[string]amount{}, tentative: map[string]amount{}, full: map[string]bool{},
		virtual: st.Name() == messages, isDeadLetterStore: st.Name() == letters, links: links,
		deadLetters:         sync.OnceValue(func() *pendingDeadLetters { return readPendingDeadLetters(svc, messages, letters) }),
		sources:             sync.OnceValue(func() []linkPath { return pathsTo(v, st.Name()) }),
		inFlightDeadLetters: sync.OnceValue(func() amount { return deadLettersBoundFor(svc, st.ID()) }),
		deadLetterLimits:    map[uint64][]deadLetterLimit{},
		queues:              sync.OnceValue(func() queueIndex { return indexQueues(svc, st) }),
	}
}

// noopCommand returns a command without an effect. The time of an idle cluster advances only with an entry,
// so the leader logs one before it computes ages.
func noopCommand() []byte { return store.AppendTransact(nil, 0, 0, 1, &statepb.Transact{}) }

// candidate is a lost message with the targets that still need it.
type candidate struct {
	store.LostMessage
	born, ttl        int64 // each may be 0
	deliverAt        int64 // the same
	bytes            uint64
	successors       map[string]string
	deadLetterRoutes map[string][]string // see storeOptions.deadLetterRoutesOf
	downstream       downstreamMeta
}

// sizeIn returns the capacity that a message takes in a target. The state machine checks that again, but knows no messages in flight.
func (c candidate) sizeIn(p targetDecision) amount {
	if p.ownBatch && p.discards && !p.bodies {
		return amount{p.adds, max(c.bytes, c.downstream.Bytes)}
	}
	return amount{p.adds, c.bytes}
}

// targetDecision says whether one target gets a message, and which capacity that takes.
type targetDecision struct {
	oldName, name    string // they differ for a queue that was declared again
	id               uint64
	why              string // "": it gets the message
	refuses          bool   // it never discards, so a recovery may wait for its subscribers
	ownBatch         bool   // a limit of bytes would charge the message the average of its batch
	bodies           bool   // that limit counts only its body
	deadLetter       bool   // the message has expired, and becomes a dead letter there
	discards         bool   // it discards at a limit
	capacity         store.Room
	adds             uint64            // messages: 0 if it replaces the value of a key
	deletes          bool              // the message has expired, and its key has a value from before it
	deadLetterLimits []deadLetterLimit // that the message counts against as a dead letter
	downstream       []downstreamLimit // that it counts against when the target forwards it
	downstreamBytes  uint64
	blockedBy        string // a label, if the message waits for something other than the target itself
	valueConflict    bool   // the message waits because its key may have a newer value downstream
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
func (v decision) waits() bool { return v.has(whyFull) || v.has(whyMissing) }

// decide chooses the targets that get a message now, and reserves their capacity.
func (t *targetFilter) decide(c candidate) (v decision) {
	for _, name := range c.Durables {
		p := t.decideTarget(c, name)
		if p.why == "" {
			t.reserve(t.tentative, c, p)
		}
		v.targets = append(v.targets, p)
	}
	clear(t.tentative)
	lives := slices.ContainsFunc(v.targets, func(p targetDecision) bool { return p.why == "" && !p.deadLetter })
	if t.decideRetention(c, &v) {
		lives = true
	}
	t.keepOrder(c, &v)
	v.stores = v.has("")
	for i := range v.targets {
		p := &v.targets[i]
		if p.why != "" || !v.stores {
			continue
		}
		t.reserve(t.reserved, c, *p)
		if p.deadLetter && lives {
			p.why = whyOwnCopy
		}
	}
	if !lives {
		v.ttl = 1
	} else if c.ttl > 0 {
		v.ttl = max(1, c.ttl-t.age(c))
	}
	return v
}

// reserve adds the capacity that a message takes in a target and downstream.
func (t *targetFilter) reserve(sums map[string]amount, c candidate, p targetDecision) {
	if p.discards || p.refuses {
		target := qualifiedLabel(targetLabel(p.name, t.virtual), t.st.Name())
		sums[target] = sums[target].plus(c.sizeIn(p))
	}
	for _, r := range p.deadLetterLimits {
		sums[r.key] = sums[r.key].plus(c.asDeadLetter())
	}
	for _, r := range p.downstream {
		sums[r.Label] = sums[r.Label].plus(r.sizeOf(p.downstreamBytes))
	}
}

// reservedIn returns the capacity that this recovery has reserved under a qualified label.
func (t *targetFilter) reservedIn(label string) amount {
	return t.reserved[label].plus(t.tentative[label])
}

// decideRetention adds retention to the targets of a message, and reports whether the message lives there.
func (t *targetFilter) decideRetention(c candidate, v *decision) (lives bool) {
	const name = statefile.RetainedName
	d, exists := t.findTarget(c, name)
	v.unretainable = !exists || t.expired(c, d)
	wanted := !v.unretainable && !c.Unretained
	if len(c.Durables) == 0 || wanted && (v.has("") || !v.waits()) {
		p := t.decideTarget(c, name)
		v.targets = append(v.targets, p)
		return p.why == ""
	}
	return false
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

func (t *targetFilter) decideTarget(c candidate, name string) targetDecision {
	p := targetDecision{oldName: name, name: name, adds: 1}
	d, exists := t.findTarget(c, name)
	if x, ok := deadletter.Parse(name); ok && t.virtual { // the recovery creates missing buffers
		if exists {
			p = t.checkLimit(c, p, d)
		}
		return t.checkDeadLetter(c, p, x)
	}
	if !exists {
		p.why = whyMissing
		return p
	}
	p.name, p.id = d.Name(), d.ID()
	if d.Kind().Keyed() {
		if old, ok := d.Value([]byte(c.Keys[name])); ok && !old.Deleted {
			p.adds = 0
		}
	}
	switch {
	case c.Rest && p.name != name && t.st.Served(p.name, c.LostMessage):
		p.why = whyServed
	case t.isDeadLetterStore && name == realm.LettersDurable && !t.expired(c, d):
		return t.checkDeadLetter(c, t.checkLimit(c, p, d), deadletter.Buffer{})
	case statefile.IsOutlet(name) && !t.expired(c, d):
		return t.checkLink(c, t.checkLimit(c, p, d))
	case !t.expired(c, d):
		return t.checkLimit(c, p, d)
	case deadLettersOnExpiry(d):
		return t.checkExpired(c, t.checkLimit(c, p, d), d)
	default:
		p.why, p.deletes = whyExpired, p.adds == 0 && t.st.Lost(c.ID)
	}
	return p
}

// checkLimit checks the limits of the target itself.
func (t *targetFilter) checkLimit(c candidate, p targetDecision, d store.Durable) targetDecision {
	switch rules := d.Rules(); {
	case t.full[storeLabel]:
		_, evictsRetained := t.svc.RoomOf(t.st) // then subscribers make no room
		p.why, p.refuses = whyFull, !evictsRetained
	case rules.GetMessageLimit() > 0 || rules.GetByteLimit() > 0:
		p.refuses, p.discards, p.capacity = rules.DiscardRefuse, !rules.DiscardRefuse, d.Room()
		target := targetLabel(p.name, t.virtual)
		limit := downstreamLimit{Label: qualifiedLabel(target, t.st.Name()), Free: freeIn(p.capacity)}
		if p.discards && p.adds > 0 {
			limit.InFlight = t.inFlightTo(d)
		}
		p.ownBatch = rules.ByteLimit > 0 && (t.virtual || limit.InFlight.Messages > 0)
		p.bodies = t.svc.CountsBodies(d)
		if t.full[target] || !t.fits(limit, c.sizeIn(p)) {
			p.why, t.full[target] = whyFull, true
		}
	}
	return p
}

// blockerLabel returns the label under which the report counts a message that a target does not get.
func (t *targetFilter) blockerLabel(p targetDecision) string {
	switch {
	case p.why == whyFull && t.full[storeLabel]:
		return storeLabel
	case p.blockedBy != "":
		return p.blockedBy
	}
	return targetLabel(p.name, t.virtual)
}
