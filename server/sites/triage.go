package sites

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/queuename"
	"github.com/perdure/perdure/internal/tray"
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
	whyApart     = "apart" // it needs a copy of its own, which expires at once
)

// wholeStore stands for all targets, if the store itself is full.
const wholeStore = "the store"

// amount is a number of messages, and their bytes.
type amount struct{ Messages, Bytes uint64 }

func (a amount) plus(o amount) amount { return amount{a.Messages + o.Messages, a.Bytes + o.Bytes} }

// triage judges the lost messages of one store. It is valid within one turn of the group.
type triage struct {
	svc     *service.Service
	st      store.Store
	time    store.StoreTime
	virtual bool
	queues  func() map[string]string

	used map[string]amount // the room that earlier messages take, by target in words
	full map[string]bool   // likewise
}

func newTriage(svc *service.Service, st store.Store, virtual bool) *triage {
	return &triage{
		svc: svc, st: st, time: svc.TimeOf(st), virtual: virtual, used: map[string]amount{}, full: map[string]bool{},
		queues: sync.OnceValue(func() map[string]string { return durablesOfQueues(svc, st) }),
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
}

// pairing is the judgement of one target.
type pairing struct {
	former, present string // its names
	why             string // "": it gets the message
	refuses         bool   // it never discards, so a recovery may wait for its subscribers
	weighed         bool   // it limits its bytes
	letter          bool   // the message has expired, and becomes a dead letter there
	bounded         bool   // it discards at a limit
	room            store.Room
}

// verdict is the judgement of a message.
type verdict struct {
	targets []pairing
	stores  bool
	ttl     int64 // of the stored message
}

func (v verdict) has(why string) bool {
	return slices.ContainsFunc(v.targets, func(p pairing) bool { return p.why == why })
}

// judge decides which targets get a message now, and takes their room.
func (t *triage) judge(c candidate) (v verdict) {
	names, debts := c.Durables, t.svc.Level() >= store.LevelDebts
	if len(names) == 0 {
		names = []string{statefile.RetainedName}
	}
	lives := false
	for _, name := range names {
		p := t.pair(c, name)
		v.targets, lives = append(v.targets, p), lives || p.why == "" && !p.letter
	}
	if !lives && !c.Rest && len(c.Durables) > 0 && !v.has(whyFull) && !v.has(whyMissing) && (debts || !v.has("")) {
		if p := t.pair(c, statefile.RetainedName); p.why == "" { // retention may outlast the times to live of all durables
			v.targets, lives = append(v.targets, p), true
		}
	}
	v.stores = v.has("") && (debts || !v.has(whyFull) && !v.has(whyMissing))
	for i := range v.targets {
		switch p := &v.targets[i]; {
		case p.why != "" || !v.stores:
		case p.letter && lives && debts:
			p.why = whyApart
		case p.bounded || p.refuses:
			target := inWords(p.present, t.virtual)
			t.used[target] = t.used[target].plus(amount{1, c.bytes})
		}
	}
	if !lives {
		v.ttl = 1
	} else if c.ttl > 0 {
		v.ttl = max(1, c.ttl-t.age(c))
	}
	return v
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
	return t.svc.DurableByName(t.st.ID(), cmp.Or(c.successors[name], t.queues()[queueOf(name)], name))
}

// expired reports whether a message has passed its own time to live, or that of a durable.
func (t *triage) expired(c candidate, d store.Durable) bool {
	age, ttl := t.age(c), d.Rules().GetMessageTtl()
	return c.ttl > 0 && age >= c.ttl || ttl > 0 && age >= ttl
}

func (t *triage) pair(c candidate, name string) pairing {
	p := pairing{former: name, present: name}
	d, exists := t.find(c, name)
	if !exists {
		if _, ok := tray.Parse(name); !ok || !t.virtual { // the recovery creates trays
			p.why = whyMissing
		}
		return p
	}
	rules := d.Rules()
	p.present, p.letter = d.Name(), t.expired(c, d)
	switch {
	case p.letter && !d.Letters(store.Expired):
		p.why = whyExpired
	case t.full[wholeStore]:
		p.why, p.refuses = whyFull, true
	case name != statefile.RetainedName && (rules.GetMessageLimit() > 0 || rules.GetByteLimit() > 0):
		p.refuses, p.bounded, p.weighed, p.room = rules.DiscardRefuse, !rules.DiscardRefuse, rules.ByteLimit > 0, d.Room()
		target := inWords(p.present, t.virtual)
		sum := t.used[target].plus(amount{1, c.bytes})
		if t.full[target] || !p.room.Fits(sum.Messages, sum.Bytes) {
			p.why, t.full[target] = whyFull, true
		}
	}
	return p
}

// obstacle returns in words what keeps a message from a target.
func (t *triage) obstacle(p pairing) string {
	if p.why == whyFull && t.full[wholeStore] {
		return wholeStore
	}
	return inWords(p.present, t.virtual)
}

// inWords describes a target to an operator.
func inWords(name string, virtual bool) string {
	if to, ok := strings.CutPrefix(name, statefile.OutletPrefix); ok {
		return "a link to " + to
	}
	switch queue, _ := queuename.Split(name); {
	case name == statefile.RetainedName:
		return "retention"
	case !virtual || queue == "":
		return "durable " + name
	case len(queue) >= queuename.MaxStem: // the durable has only the start of the name
		return "queue " + name
	default:
		return "queue " + queue
	}
}
