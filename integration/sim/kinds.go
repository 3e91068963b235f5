package sim

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// The stores of the workload Kinds.
const (
	jobStore    = 1 + iota // retains its messages
	resultStore            // gets a result for each job of the durable work
	letterStore            // takes dead letters, and may be full
	mapStore
	pickyStore // wants only some messages, and may refuse the others
)

// Its durables. All but the last three are in the store of jobs.
const (
	auditDurable   = 1 + iota // standard; rewound and purged
	orderedDurable            // shared, ordered by key; rewound and purged
	workDurable               // shared; each job ends as one result or one dead letter
	latestDurable             // last-value
	tableDurable              // map
	pickyDurable              // last-value, with a matcher
	otherDurable              // a second map with the same keys, if the maps are independent
)

// kinds is the workload Kinds. Producers publish jobs, workers process them, and watchers follow
// their last values. Other clients use a map, and an operator rewinds, purges, pauses and redrives.
type kinds struct {
	w     *world
	rules *statepb.RuleSet
	keys  int // of jobs
	more  int // batches to publish although the faults have ended

	ledger
	table     table
	repeater  repeater
	offerer   *caller // see offer
	producers []*caller
	callers   []*caller // all
	watchers  []*watcher

	holders   []*holder
	crashed   []*holder
	takers    []*taker
	contested map[dispatching]bool // see noteRivals

	// Of the workload Queues.
	own      *statepb.Rules // those of the dynamic durable that never change; nil if the run has none
	credits  credits
	handOuts map[handOut]int // by all leaders
	healedAt int64
}

func (k *kinds) open() {
	w := k.w
	k.keys = 4 + w.rng.IntN(60)
	w.independent = w.opts.Seed%6 == 2
	if k.define(); w.queues {
		k.defineQueues()
	}
	k.deploy()
	for range 2 {
		k.producers = append(k.producers, k.newCaller())
	}
	k.table.open(k)
	k.repeater.open(k)
	k.offerer = k.newCaller()
	w.takes = w.opts.Seed%4 == 1 || w.opts.Seed%4 == 2
	for _, d := range []uint64{auditDurable, orderedDurable, orderedDurable, orderedDurable, workDurable, workDurable} {
		if w.takes && w.chance(0.6) {
			k.hireTaker(d)
		} else {
			k.hire(&worker{durable: d})
		}
	}
	if w.takes { // beside another taker, or beside a subscriber
		k.hireTaker(auditDurable)
	}
	if w.queues {
		k.openQueues()
	}
	for _, d := range []uint64{latestDurable, latestDurable, tableDurable} {
		x := &watcher{k: k, durable: d, values: map[string]store.Value{}}
		k.watchers = append(k.watchers, x)
		w.after(w.draw(int64(w.opts.Steps)*w.setup.pace/2), x.connect)
	}
}

// deploy gives the definition to the ledger and to the cluster.
func (k *kinds) deploy() {
	w := k.w
	k.openLedger()
	w.fixedRules = k.rules
	w.deployAgain(1, store.AppendDefine(nil, &w.definition, k.rules))
	if w.opts.Seed%2 == 0 && !w.keeps {
		w.after(w.draw(int64(w.opts.Steps)*w.setup.pace/2), func() { w.deployAgain(1, store.AppendRaise(nil, store.NewestLevel)) })
	}
	if w.setup.suspend > 0 {
		w.operate()
	}
	if w.setup.amnesia > 0 {
		w.oversee()
	}
}

// define chooses the definition.
func (k *kinds) define() {
	w := k.w
	of := func(id uint64, name string, kind durable.Kind) *statepb.Durable {
		d := &statepb.Durable{Id: id, Name: name, Kind: uint32(kind)}
		if id != tableDurable && w.chance(0.3) {
			d.Matcher = w.matcher()
		}
		return d
	}
	w.definition.Revision = 1
	w.definition.Stores = []*statepb.Store{
		{Id: jobStore, Name: "jobs", Durables: []*statepb.Durable{
			of(auditDurable, "audit", durable.KindStandard), of(orderedDurable, "ordered", durable.KindShared),
			of(workDurable, "work", durable.KindShared), of(latestDurable, "latest", durable.KindLastValue),
		}},
		{Id: resultStore, Name: "results"},
		{Id: letterStore, Name: "letters"},
		{Id: mapStore, Name: "map", Durables: []*statepb.Durable{of(tableDurable, "table", durable.KindMap)}},
		{Id: pickyStore, Name: "picky", Durables: []*statepb.Durable{{Id: pickyDurable, Name: "picky", Kind: uint32(durable.KindLastValue), Matcher: `{"g":0}`}}},
	}
	failing := func(id uint64) *statepb.Rules {
		r := &statepb.Rules{Durable: id, KeyOrder: id == orderedDurable, MaxDeliveries: w.rng.Uint32N(5)}
		if id == workDurable || w.chance(0.5) {
			r.DeadLetter = letterStore
		}
		if w.chance(0.5) {
			r.Backoff = []int64{ms, 30 * ms}
		}
		if id != auditDurable && w.chance(0.5) {
			r.AckTimeout = 200*ms + w.draw(second)
		}
		return r
	}
	if w.setup.limit {
		w.definition.Stores[letterStore-1].MessageLimit = 10 + w.rng.Uint64N(30)
	}
	k.rules = &statepb.RuleSet{Stores: []*statepb.StoreRules{
		{Store: jobStore, All: &statepb.Rules{}, Durables: []*statepb.Rules{failing(auditDurable), failing(orderedDurable), failing(workDurable)}},
		{Store: resultStore, All: &statepb.Rules{}},
		{Store: letterStore, All: &statepb.Rules{}},
		{Store: pickyStore, RefuseUnwanted: w.opts.Seed%4 == 0},
	}}
	if w.independent {
		maps := w.definition.Stores[mapStore-1]
		maps.Durables = append(maps.Durables, &statepb.Durable{Id: otherDurable, Name: "other", Kind: uint32(durable.KindMap)})
		k.rules.Stores = slices.Insert(k.rules.Stores, mapStore-1, &statepb.StoreRules{Store: mapStore, IndependentMaps: true})
	}
}

func (k *kinds) act() {
	k.actOnJobs()
	k.table.act()
	k.repeater.act()
	if k.offer(); k.w.queues {
		k.steer()
	}
}

// actOnJobs lets the producers and the operator act.
func (k *kinds) actOnJobs() {
	w := k.w
	for _, p := range k.producers {
		if p.idle() && (w.fault(w.setup.publish/2) || k.more > 0) {
			k.more = max(0, k.more-1)
			k.produce(p)
		}
	}
	w.cutSomeStream()
	k.disturb()
	if !w.suspends && w.fault(w.setup.suspend) {
		w.suspend()
	}
	if n := w.serving(); n != nil && k.defined {
		if k.operate(n); w.queues {
			k.operateQueues(n)
		}
	}
}

// produce publishes some jobs. Jobs without a key may have a delivery time.
func (k *kinds) produce(p *caller) {
	w := k.w
	jobs := make([]message.Message, 1+w.rng.IntN(6))
	for i := range jobs {
		w.numbers++
		m := numbered(w.numbers)
		m.SetInt("g", int64(w.rng.IntN(groups)))
		if w.chance(0.8) {
			m.Key = fmt.Sprint("key-", w.rng.IntN(k.keys))
		} else if w.time > 0 && w.chance(0.5) {
			m.DeliverAt = time.Unix(0, w.time+w.draw(second))
			w.allDue = max(w.allDue, m.DeliverAt.UnixNano()+second)
		}
		if w.queues {
			k.prioritize(&m)
		}
		jobs[i] = m
	}
	t := k.transaction()
	t.post(jobStore, 0, jobs...)
	if w.chance(0.1) {
		t.Conditions = []*statepb.Condition{{Store: jobStore, LastId: uint64(k.assigned[jobStore])}}
	}
	p.call(t, func(store.Result, bool) {})
}

// numbered returns a message whose body is a number.
func numbered(n uint64) message.Message {
	return message.Message{Body: binary.LittleEndian.AppendUint64(nil, n)}
}

func numberOf(m *message.Message) uint64 { return binary.LittleEndian.Uint64(m.Body) }

// operate is the operator. The model learns the outcomes from the log.
func (k *kinds) operate(n *node) {
	w := k.w
	propose := func(command []byte) { n.propose(command, func(store.Result, error) {}) }
	some := k.rewindable()
	recent := uint64(1)
	if at := int64(len(k.jobs)) - 1 - w.draw(100); at >= 0 {
		recent = uint64(k.jobs[at])
	}
	switch {
	case w.fault(0.006):
		propose(store.AppendRewind(nil, some, &statepb.Start{Id: recent}))
	case w.fault(0.002):
		propose(store.AppendPurge(nil, &statepb.Purge{Durable: some, Last: recent}))
	case w.fault(0.002):
		propose(store.AppendPurge(nil, &statepb.Purge{Durable: latestDurable, Last: recent}))
	case w.fault(0.002):
		propose(store.AppendPause(nil, some, true))
	case k.durables[some].paused && (w.healed || w.chance(0.05)):
		propose(store.AppendPause(nil, some, false))
	case w.healed || w.chance(0.005) || w.queues && w.chance(0.03):
		if t := k.redrive(); t != nil {
			propose(t.command(0, 0, 0))
		}
	}
}

// redrive returns a transaction that sends some dead letters back to their durables, or nil.
func (k *kinds) redrive() *transaction {
	ids := k.durables[store.RetainedBy(letterStore)].ids()
	if len(ids) == 0 {
		return nil
	}
	t, most := k.transaction(), 30
	if k.w.queues {
		most = leastLimit
	}
	for _, id := range ids[:min(len(ids), most)] {
		letter := k.messages[place{letterStore, id}]
		m := letter.Message
		name, _ := m.Header(message.HeaderDurable)
		m.Headers = nil
		for _, d := range k.w.definition.Stores[0].Durables {
			if d.Name == name {
				t.post(jobStore, d.Id, m)
			}
		}
		if name == ownName {
			t.post(jobStore, ownDurable, m)
		}
		t.settle(store.RetainedBy(letterStore), id)
	}
	return t
}

func (k *kinds) enter(p phase) {
	switch p {
	case healing:
		k.healedAt = k.w.now
	case rousing:
		k.more = 1
	case finished:
		k.balance()
		k.table.check()
	}
}

func (k *kinds) unrest(leader *node) string {
	if !k.defined || k.more > 0 || len(leader.svc.Replays()) > 0 || len(k.durables[store.RetainedBy(letterStore)].pending) > 0 {
		return "the definition, a job, a replay or a redrive is not complete"
	}
	for i, c := range k.callers {
		if !c.idle() {
			return fmt.Sprintf("caller %d waits for %d transactions", i, len(c.queue))
		}
	}
	for _, x := range k.watchers {
		if !x.current() {
			return fmt.Sprintf("a watcher of durable %d at %v lacks changes", x.durable, x.at)
		}
	}
	return cmp.Or(k.strayHolder(leader), leader.backlog())
}
