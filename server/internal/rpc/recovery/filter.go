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

// A recovery only adds. So the leader judges each pair of a lost message and a target: a durable, an outlet, or retention.
// The plan and the recovery use the same judgement. It is a look at one moment; the transaction checks the room again.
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
	whyApart     = "apart"  // it needs a copy of its own, which expires at once
	whyServed    = "served" // it has got the message under its present name
)

// triage judges the lost messages of one store. It is valid within one turn of the group.
type triage struct {
	svc         *service.Service
	st          store.Store
	time        store.StoreTime
	virtual     bool
	ofLetters   bool // the store has the dead letters of a virtual host
	links       *linkRooms
	host        func() *hostLetters
	sources     func() []trail // that end at the store
	dying       func() amount  // see dyingInto
	queues      func() queueIndex
	letterRooms map[uint64][]letterRoom // by the durable that makes the letters

	crowded   []string          // the durables that had no room for letters, in words
	used      map[string]amount // the room that earlier messages take, by the result of ofStore
	claimed   map[string]amount // as used, by the earlier targets of the present message
	refusing  []string          // the targets in words behind which a full room refuses
	full      map[string]bool   // by target in words
	advice    []string          // for the plan
	unsettled bool              // a target is full only because of messages that may be on their way
	patient   bool              // linkOrder is full only because of targets that refuse
}

func newTriage(svc *service.Service, st store.Store, v *catalog.View, links *linkRooms) *triage {
	messages, letters := hostOf(v, st.Name())
	return &triage{
		svc: svc, st: st, time: svc.TimeOf(st), used: map[string]amount{}, claimed: map[string]amount{}, full: map[string]bool{},
		virtual: st.Name() == messages, ofLetters: st.Name() == letters, links: links,
		host:        sync.OnceValue(func() *hostLetters { return lookAtLetters(svc, messages, letters) }),
		sources:     sync.OnceValue(func() []trail { return trailsTo(v, st.Name()) }),
		dying:       sync.OnceValue(func() amount { return dyingInto(svc, st.ID()) }),
		letterRooms: map[uint64][]letterRoom{},
		queues:      sync.OnceValue(func() queueIndex { return indexQueues(svc, st) }),
	}
}

// tick returns a command without an effect. The time of an idle cluster advances only with an entry, so the leader logs one before it judges ages.
func tick() []byte { return store.AppendTransact(nil, 0, 0, 1, &statepb.Transact{}) }

// candidate is a message with the durables that lack it.
type candidate struct {
	store.LostMessage
	born, ttl  int64 // each may be 0
	bytes      uint64
	successors map[string]string
	letters    map[string][]string // see choices.lettersOf
	onward     onwardFacts
}

// chargeOf returns the room that a message takes in a target. The log checks that again, but it does not know what is on its way there.
func (c candidate) chargeOf(p pairing) amount {
	if p.alone && p.bounded {
		return amount{p.adds, max(c.bytes, c.onward.Bytes)}
	}
	return amount{p.adds, c.bytes}
}

// pairing is the judgement of one target.
type pairing struct {
	former, present string // its names
	id              uint64
	why             string // "": it gets the message
	refuses         bool   // it never discards, so a recovery may wait for its subscribers
	alone           bool   // a limit of bytes would charge the message the average of its batch
	letter          bool   // the message has expired, and becomes a dead letter there
	bounded         bool   // it discards at a limit
	room            store.Room
	adds            uint64       // messages: 0 if it replaces the value of a key
	deletes         bool         // the message has expired, and its key has a value from before it
	letterRooms     []letterRoom // that its letter needs
	onward          []onwardRoom // that it needs when the target passes it on
	onwardBytes     uint64
	behind          string // in words, if one of all these rooms is full
	valueConflict   bool   // the message waits because its key may have a newer value downstream
}

// verdict is the judgement of a message.
type verdict struct {
	targets      []pairing
	stores       bool
	ttl          int64 // of the stored message
	unretainable bool  // the store has no retention, or the message has expired there
}

func (v verdict) has(why string) bool {
	return slices.ContainsFunc(v.targets, func(p pairing) bool { return p.why == why })
}

// waits reports whether a later run may serve a target.
func (v verdict) waits() bool { return v.has(whyFull) || v.has(whyMissing) }

// judge decides which targets get a message now, and takes their room.
func (t *triage) judge(c candidate) (v verdict) {
	for _, name := range c.Durables {
		p := t.pair(c, name)
		if p.why == "" {
			t.charge(t.claimed, c, p)
		}
		v.targets = append(v.targets, p)
	}
	clear(t.claimed)
	lives := slices.ContainsFunc(v.targets, func(p pairing) bool { return p.why == "" && !p.letter })
	if t.judgeRetention(c, &v) {
		lives = true
	}
	t.keepOrder(c, &v)
	v.stores = v.has("") && (t.keepsDebts() || !v.waits())
	for i := range v.targets {
		p := &v.targets[i]
		if p.why != "" || !v.stores {
			continue
		}
		t.charge(t.used, c, *p)
		if p.letter && lives {
			p.why = whyApart
		}
	}
	if !lives {
		v.ttl = 1
	} else if c.ttl > 0 {
		v.ttl = max(1, c.ttl-t.age(c))
	}
	return v
}

// charge adds the room that a message takes in a target and behind it.
func (t *triage) charge(sums map[string]amount, c candidate, p pairing) {
	if p.bounded || p.refuses {
		target := ofStore(inWords(p.present, t.virtual), t.st.Name())
		sums[target] = sums[target].plus(c.chargeOf(p))
	}
	for _, r := range p.letterRooms {
		sums[r.target] = sums[r.target].plus(c.asLetter())
	}
	for _, r := range p.onward {
		sums[r.Name] = sums[r.Name].plus(r.chargeOf(p.onwardBytes))
	}
}

// taken returns how much of a room this recovery has given away.
func (t *triage) taken(room string) amount { return t.used[room].plus(t.claimed[room]) }

func (t *triage) keepsDebts() bool { return t.svc.Level() >= store.LevelDebts }

// judgeRetention adds retention to the targets of a message, and reports whether the message lives there.
// Below store.LevelDebts, retention gets each message that a durable gets, so it always needs room.
func (t *triage) judgeRetention(c candidate, v *verdict) (lives bool) {
	const name = statefile.RetainedName
	d, exists := t.find(c, name)
	v.unretainable = !exists || t.expired(c, d)
	switch wanted := !v.unretainable && !c.Unretained; {
	case len(c.Durables) == 0, wanted && (v.has("") || !v.waits()):
		p := t.pair(c, name)
		v.targets = append(v.targets, p)
		return p.why == ""
	case exists && !t.keepsDebts() && v.has(""):
		v.targets = append(v.targets, t.fit(c, pairing{former: name, present: name, adds: 1}, d))
	}
	return false
}

func (t *triage) age(c candidate) int64 {
	if c.born == 0 {
		return 0
	}
	return max(0, t.time.Now-c.born)
}

// find returns the durable that stands for one of the old site.
func (t *triage) find(c candidate, name string) (store.Durable, bool) {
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
func (t *triage) expired(c candidate, d store.Durable) bool {
	age, ttl := t.age(c), d.Rules().GetMessageTtl()
	return c.ttl > 0 && age >= c.ttl || ttl > 0 && age >= ttl
}

func (t *triage) pair(c candidate, name string) pairing {
	p := pairing{former: name, present: name, adds: 1}
	d, exists := t.find(c, name)
	if x, ok := deadletter.Parse(name); ok && t.virtual { // the recovery creates trays
		if exists {
			p = t.fit(c, p, d)
		}
		return t.fitUnderWay(c, p, x)
	}
	if !exists {
		p.why = whyMissing
		return p
	}
	p.present, p.id = d.Name(), d.ID()
	if d.Kind().Keyed() {
		if old, ok := d.Value([]byte(c.Keys[name])); ok && !old.Deleted {
			p.adds = 0
		}
	}
	switch {
	case c.Rest && p.present != name && t.st.Served(p.present, c.LostMessage):
		p.why = whyServed
	case t.ofLetters && name == realm.LettersDurable && !t.expired(c, d):
		return t.fitUnderWay(c, t.fit(c, p, d), deadletter.Buffer{})
	case statefile.IsOutlet(name) && !t.expired(c, d):
		return t.fitLink(c, t.fit(c, p, d))
	case !t.expired(c, d):
		return t.fit(c, p, d)
	case lettersExpired(d):
		return t.fitLetter(c, t.fit(c, p, d), d)
	default:
		p.why, p.deletes = whyExpired, p.adds == 0 && t.st.Lost(c.ID)
	}
	return p
}

// fit judges the room of a target.
func (t *triage) fit(c candidate, p pairing, d store.Durable) pairing {
	switch rules := d.Rules(); {
	case t.full[wholeStore]:
		_, givesUp := t.svc.RoomOf(t.st) // then subscribers make no room
		p.why, p.refuses = whyFull, !givesUp
	case rules.GetMessageLimit() > 0 || rules.GetByteLimit() > 0:
		p.refuses, p.bounded, p.room = rules.DiscardRefuse, !rules.DiscardRefuse, d.Room()
		target := inWords(p.present, t.virtual)
		room := onwardRoom{Name: ofStore(target, t.st.Name()), Left: leftIn(p.room)}
		if p.bounded && p.adds > 0 {
			room.Coming = t.comingTo(d)
		}
		p.alone = rules.ByteLimit > 0 && (t.virtual || room.Coming.Messages > 0)
		if t.full[target] || !t.fits(room, c.chargeOf(p)) {
			p.why, t.full[target] = whyFull, true
		}
	}
	return p
}

// obstacle returns in words what keeps a message from a target.
func (t *triage) obstacle(p pairing) string {
	switch {
	case p.why == whyFull && t.full[wholeStore]:
		return wholeStore
	case p.behind != "":
		return p.behind
	}
	return inWords(p.present, t.virtual)
}
