package sim

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/integration/model"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// ledger is the model of the workload Kinds: the state that follows from the log, message by message.
type ledger struct {
	defined  bool
	raised   bool // to level 1
	level    store.Level
	resumed  uint64 // the last entry that ended a suspension
	messages map[place]*item
	jobs     []message.ID          // of all messages in the store of jobs
	last     map[uint64]message.ID // by store: the id before the next one
	assigned map[uint64]message.ID // by store: the last id in use; lower than last after a fork
	durables map[uint64]*account
	decided  map[[2]uint64]store.Result // transactions, by session and sequence
	results  map[uint64]int             // by number of the job; all jobs of the durable work are there
	book     keyBook
	calendar calendar
	unwanted uint64 // messages that pickyStore has dropped since store.LevelUnwanted

	// Of the workload Queues, whose operator may lift the limit of letterStore.
	letterLimit    uint64
	lettersRefused int64 // when that store was last too full
}

type place struct {
	store uint64
	id    message.ID
}

// item is a stored message.
type item struct {
	message.Message
	group int

	// Of a job.
	born     int64 // the time of its store
	batchEnd message.ID
	early    bool // its delivery time has not come
}

// account is a durable in the ledger.
type account struct {
	store    uint64
	interest model.Interest
	rules    *statepb.Rules
	pending  map[message.ID]uint32 // with the number of failed deliveries
	newest   map[string]message.ID // by key; nil unless the durable is last-value or a map
	deleted  map[string]message.ID // the last deletion of each key
	paused   bool

	independent bool // only its own puts reach this map

	rewinds   uint64
	replayed  map[message.ID]uint64 // by which rewind, last
	next, end message.ID            // of the replay; next is 0 if there is none

	// What subscribers did.
	unseen    map[message.ID]bool // not delivered since they were published or replayed
	acked     map[message.ID]bool
	rejected  map[message.ID]bool
	holders   map[tenure]holding
	custodies map[message.ID]*custody
	leasing
	queueing
}

func (a *account) ids() []message.ID { return slices.Sorted(maps.Keys(a.pending)) }

func (a *account) wants(m *item) bool {
	return (a.interest.All || a.interest.Group == m.group) && (a.newest == nil || m.Key != "")
}

// gets reports whether the durable with an id gets a message of a post.
func (a *account) gets(id uint64, p *statepb.Post, m *item) bool {
	if a.independent {
		return p.Map == id
	}
	return a.store == p.Store && !a.absent && (p.Durable == id || p.Durable == 0 && a.wants(m))
}

func (k *kinds) openLedger() {
	k.w.batches, k.w.ledger = map[uint64]*model.Batch{}, &k.ledger
	k.ledger = ledger{
		messages: map[place]*item{}, last: map[uint64]message.ID{}, assigned: map[uint64]message.ID{}, durables: map[uint64]*account{},
		decided: map[[2]uint64]store.Result{}, results: map[uint64]int{}, book: keyBook{used: map[string]usedKey{}},
	}
	open := func(in, id uint64, matcher string) *account {
		k.durables[id] = &account{
			store: in, interest: interestOf(matcher), pending: map[message.ID]uint32{}, holders: map[tenure]holding{}, replayed: map[message.ID]uint64{},
			unseen: map[message.ID]bool{}, acked: map[message.ID]bool{}, rejected: map[message.ID]bool{}, custodies: map[message.ID]*custody{},
			leasing: leasing{map[message.ID]uint64{}, map[message.ID]*promise{}, map[uint64]bool{}}, queueing: newQueueing(),
		}
		return k.durables[id]
	}
	for _, s := range k.w.definition.Stores {
		for _, d := range s.Durables {
			if a := open(s.Id, d.Id, d.Matcher); durable.Kind(d.Kind).Keyed() {
				a.newest, a.deleted = map[string]message.ID{}, map[string]message.ID{}
				a.independent = k.w.independent && s.Id == mapStore
			}
		}
	}
	if k.w.queues {
		a := open(jobStore, ownDurable, "")
		a.absent, a.rules = true, &statepb.Rules{Durable: ownDurable}
	}
	for _, s := range k.rules.Stores {
		if s.All != nil {
			open(s.Store, store.RetainedBy(s.Store), "")
		}
		for _, r := range s.Durables {
			k.durables[r.Durable].rules = r
		}
	}
}

func (k *kinds) learn(m *machine, e cluster.Entry, results []store.Result) {
	t := k.w.tellOf(m.Machine, e, results)
	if k.w.setup.amnesia > 0 {
		k.w.log = append(k.w.log, t)
	}
	k.tell(&t, e.Index)
}

// tell applies an entry to the ledger. While the cluster loads the state of its epoch, the ledger
// already has that state.
func (k *kinds) tell(t *told, index uint64) {
	w := k.w
	w.time = max(w.time, t.stamp)
	k.book.advance(t.stamp, len(t.commands) == 0)
	k.beginEntry(t)
	for i, c := range t.commands {
		r := t.results[i]
		if w.opts.Verbose && !w.again {
			w.noteText(0, "command", index, uint64(r.Code), uint64(r.First), store.Command(c))
		}
		switch {
		case r.Code == store.Invalid:
			w.judge.Failf("entry %d: %s: %s", index, store.Command(c), r.Detail)
		case c[0] == kindTransact:
			k.learnTransaction(c, r)
		case c[0] == kindSuspend, c[0] == kindResume:
			if r.Code == store.OK {
				k.calendar.suspended = c[0] == kindSuspend
			}
			if !w.again {
				k.resumed = index
				w.learnRare(c, resultOf(r))
			}
		case r.Code == store.OK:
			k.learnCommand(c)
		}
		k.discard()
	}
	k.endEntry(t)
}

// learnCommand applies a command that has succeeded.
func (k *kinds) learnCommand(c []byte) {
	w := k.w
	pending := func(from int, do func(a *account, id message.ID)) {
		a := k.durables[binary.LittleEndian.Uint64(c[1:])]
		for _, r := range rangesOf(c[from:]) {
			for _, id := range k.jobsIn(message.ID(r.First), message.ID(r.Last)) {
				if _, ok := a.pending[id]; ok {
					do(a, id)
				}
			}
		}
	}
	fail := func(a *account, id message.ID) {
		a.pending[id]++
		a.ended(tenure{k.calendar.entry.raft, a.rewinds, id})
		k.checkFailure(a, id)
		k.checkLapse(a, id)
	}
	switch c[0] {
	case kindDefine:
		k.learnRules(c)
	case kindCreateDurableFrom, kindChangeDurable:
		k.learnOwn(c)
	case kindAdvance:
		k.advance()
	case kindRaise:
		k.raised, k.level = true, max(k.level, store.Level(binary.LittleEndian.Uint32(c[1:])))
	case kindFork:
		k.learnRules(w.forkOf(c).Definition)
		for _, f := range w.forkOf(c).Floors {
			k.last[f.Store] = max(k.last[f.Store], message.MakeID(uint16(f.Epoch), 0))
		}
	case kindLoadCommit:
		w.loads, k.calendar.loading = w.loads && w.again, false
	case kindSettle:
		pending(9, func(a *account, id message.ID) {
			if !w.again && (!a.acked[id] || a.unseen[id]) {
				w.judge.Failf("%s: message %v is settled, and no subscriber has acknowledged it", store.Command(c), id)
			}
			k.acknowledge(a, id)
		})
	case kindTrim:
		pending(9, k.trim)
	case kindIdle:
		k.durables[binary.LittleEndian.Uint64(c[1:])].idle(k.calendar.entry.term)
	case kindRelease:
		pending(10, fail)
	case kindHold:
		pending(17, func(a *account, id message.ID) {
			fail(a, id)
			k.delay(a, id, int64(binary.LittleEndian.Uint64(c[9:])))
		})
	case kindLease:
		k.learnLease(c)
	case kindPause:
		var p statepb.Pause
		w.judge.Check(proto.Unmarshal(c[1:], &p))
		k.durables[p.Durable].paused = p.Paused
	case kindPurge:
		var p statepb.Purge
		w.judge.Check(proto.Unmarshal(c[1:], &p))
		k.purge(k.durables[p.Durable], &p)
	case kindRewind:
		var p statepb.Rewind
		w.judge.Check(proto.Unmarshal(c[1:], &p))
		k.rewind(k.durables[p.Durable], message.ID(p.Start.Id))
	case kindBackfill:
		var p statepb.Backfill
		w.judge.Check(proto.Unmarshal(c[1:], &p))
		k.replay(k.durables[p.Durable], &p)
	}
}

// purge applies a Purge. One with a first id comes from the leader, and must spare the held messages.
func (k *kinds) purge(a *account, c *statepb.Purge) {
	for _, id := range a.ids() {
		if uint64(id) < c.First || uint64(id) > c.Last || spares(c, id) {
			continue
		}
		if k.w.seen.hit(MessagePurged); c.First != 0 {
			k.checkUnheld(a, id, "purges")
		}
		k.remove(a, id)
	}
	if k.raised && a.next != 0 { // the purge also ends that part of a replay
		if a.next = max(a.next, message.ID(c.Last)+1); a.next > a.end {
			a.next = 0
		}
	}
}

func (k *kinds) rewind(a *account, from message.ID) {
	a.rewinds++
	clear(a.leases)
	if k.raised && a.next != 0 { // a replay that is under way continues
		if from <= k.last[a.store] {
			a.next, a.end = min(a.next, from), k.last[a.store]
			k.reprieve(a)
		}
		return
	}
	if a.next, a.end = from, k.last[a.store]; a.next > a.end {
		a.next = 0
	} else {
		k.reprieve(a)
	}
}

// replay continues a replay. The ledger finds the matching messages by itself.
func (k *kinds) replay(a *account, c *statepb.Backfill) {
	until := message.ID(c.End)
	a.renewed = k.calendar.now
	for _, id := range k.jobsIn(a.next, min(until, a.end)) {
		if _, retained := k.durables[store.RetainedBy(a.store)].pending[id]; retained && a.replays(id, k.messages[place{a.store, id}], c) {
			k.w.seen.hit(MessageReplayed)
			k.regain(a, id, c)
			a.pending[id] += 0 // a pending message keeps its count
			a.unseen[id], a.replayed[id] = true, a.rewinds
		}
	}
	if a.next = max(a.next, until+1); a.next > a.end {
		a.next = 0
	}
}

// jobsIn returns the ids of the jobs from first to last. Ids jump at a fork.
func (k *kinds) jobsIn(first, last message.ID) []message.ID {
	from, _ := slices.BinarySearch(k.jobs, first)
	to, _ := slices.BinarySearch(k.jobs, last+1)
	return k.jobs[from:max(from, to)]
}

// assign returns the next id of a store.
func (k *kinds) assign(in uint64) message.ID {
	k.last[in]++
	k.assigned[in] = k.last[in]
	return k.last[in]
}

// remove removes a pending message. The deletion of a key takes an id.
func (k *kinds) remove(a *account, id message.ID) {
	delete(a.pending, id)
	delete(a.custodies, id)
	delete(a.leases, id)
	delete(a.levels, id)
	delete(a.condemned, id)
	delete(a.waits, id)
	delete(a.terms, id)
	if a.newest != nil {
		delete(a.newest, k.messages[place{a.store, id}].Key)
		a.deleted[k.messages[place{a.store, id}].Key] = k.assign(a.store)
	}
}

// learnTransaction decides a transaction, and compares that with the result.
func (k *kinds) learnTransaction(c []byte, r store.Result) {
	w, le := k.w, binary.LittleEndian
	name := [2]uint64{le.Uint64(c[9:]), le.Uint64(c[21:])}
	_, before := k.decided[name]
	var t statepb.Transact
	head := c[store.PublishHeaderLen+4:][:le.Uint32(c[store.PublishHeaderLen:])]
	w.judge.Check(proto.Unmarshal(head, &t))
	switch {
	case r.Code == store.SessionUnknown || r.Code == store.Suspended || r.Code == store.Aborted:
		return
	case !before && k.answeredByKey(&t, r):
		k.decided[name] = r
		return
	case before != r.Duplicate:
		w.judge.Failf("transaction %v: decided before is %v, and the result is %+v", name, before, r)
		return
	case before:
		w.seen.hit(TransactionRepeated)
		return
	case name[0] != 0:
		k.decided[name] = r
	}
	rest := c[store.PublishHeaderLen+4+len(head):]
	posts := make([][]*item, len(t.Posts))
	for i, p := range t.Posts {
		posts[i], rest = k.parse(rest[:p.Bytes]), rest[p.Bytes:]
	}
	switch want := k.decide(&t, posts, name[0] != 0); {
	case r.Code == store.Fenced && len(t.Fences) > 0: // the histories of the clients check tokens
		w.seen.hit(WriteFenced)
	case want != r.Code:
		w.judge.Failf("transaction %v has the result %v (%s), want %v", &t, r.Code, r.Detail, want)
	case want == store.Conflict:
		w.seen.hit(TransactionRefused)
	case want == store.Undeliverable:
	case want == store.Unwanted:
		w.seen.hit(UnwantedRefused)
	case want == store.StoreFull && k.overflows(&t, posts):
		w.seen.hit(DurableRefused)
	case want == store.StoreFull:
		w.seen.hit(LettersFull)
		k.lettersRefused = w.now
	default:
		k.carryOut(&t, posts, r.Posts.IDs())
		k.useKey(t.Key, r)
	}
}

func (k *kinds) parse(data []byte) (items []*item) {
	b, err := message.ParseBatch(slices.Clone(data))
	k.w.judge.Check(err)
	k.w.batches[xxhash.Sum64(data)] = &model.Batch{Messages: make([]model.Content, b.Count())} // for checkReadable
	for i := range b.Count() {
		m, err := b.Message(i)
		k.w.judge.Check(err)
		field, _ := m.Get("g")
		group, _ := field.AsInt()
		items = append(items, &item{Message: m, group: int(group)})
	}
	return items
}

// settledBy returns the ids that s settles.
func settledBy(s *statepb.SettleIn) (ids []message.ID) {
	for r := range slices.Chunk(s.Ranges, 2) {
		for id := r[0]; id <= r[1]; id++ {
			ids = append(ids, message.ID(id))
		}
	}
	return ids
}

func (k *kinds) decide(t *statepb.Transact, posts [][]*item, inSession bool) store.Code {
	for _, c := range t.Conditions {
		if c.Durable == 0 && uint64(k.assigned[c.Store]) != c.LastId || c.Durable != 0 && uint64(k.durables[c.Durable].newest[c.Key]) != c.Revision {
			return store.Conflict
		}
	}
	for _, s := range t.Settles {
		a := k.durables[s.Durable]
		if s.Rewinds != nil && *s.Rewinds != a.rewinds {
			return store.Conflict
		}
		for _, id := range settledBy(s) {
			rejected := a.leases[id] == store.Rejected && s.Why == 0 && k.level >= store.LevelRejected
			if _, ok := a.pending[id]; s.Strict && (!ok || rejected) {
				return store.Conflict
			}
		}
	}
	for i, p := range t.Posts {
		if k.refuses(t, p, posts[i]) {
			return store.Unwanted
		}
		if inSession && slices.ContainsFunc(posts[i], k.expiresEarly) {
			return store.Undeliverable
		}
		limit := k.w.definition.Stores[p.Store-1].MessageLimit
		if k.w.queues && p.Store == letterStore {
			limit = k.letterLimit
		}
		if limit > 0 && len(k.durables[store.RetainedBy(p.Store)].pending)+len(posts[i]) > int(limit) {
			return store.StoreFull
		}
	}
	if k.overflows(t, posts) {
		return store.StoreFull
	}
	return store.OK
}

func (k *kinds) carryOut(t *statepb.Transact, posts [][]*item, firsts []message.ID) {
	for i, p := range t.Posts {
		if firsts[i] != k.last[p.Store]+1 {
			k.w.judge.Failf("store %d assigns id %v after %v", p.Store, firsts[i], k.last[p.Store])
		}
		for _, m := range posts[i] {
			m.batchEnd = firsts[i] + message.ID(len(posts[i])-1)
			k.add(p, m)
		}
	}
	for _, c := range t.Removes {
		for _, key := range c.Keys {
			if a := k.durables[c.Durable]; a.newest[key] != 0 {
				k.remove(a, a.newest[key])
			} else if k.level >= store.LevelRecover && a.deleted[key].Epoch() < k.last[a.store].Epoch() { // once after each fork
				a.deleted[key] = k.assign(a.store)
			}
		}
	}
	if len(t.Settles) > 0 && t.Settles[0].Why != 0 {
		k.giveUp(t.Settles, slices.Concat(posts...))
		return
	}
	for _, s := range t.Settles {
		for _, id := range settledBy(s) {
			k.acknowledge(k.durables[s.Durable], id)
		}
	}
}

// add stores a message.
func (k *kinds) add(p *statepb.Post, m *item) {
	id := k.assign(p.Store)
	if p.Store == jobStore {
		k.jobs = append(k.jobs, id)
		k.date(id, m)
	}
	k.messages[place{p.Store, id}] = m
	if p.Store == resultStore {
		k.results[numberOf(&m.Message)]++
	}
	if k.drops(p, m) {
		k.unwanted++
		k.w.seen.hit(UnwantedCounted)
	}
	if p.Durable != 0 {
		k.w.seen.hit(LetterRedriven)
	}
	for durable, a := range k.durables { // the order does not matter
		if !a.gets(durable, p, m) {
			continue
		}
		if a.pending[id], a.unseen[id] = 0, true; a.ranks > 0 {
			a.levels[id] = levelOf(m, a.rules)
		}
		if a.newest != nil {
			delete(a.pending, a.newest[m.Key])
			a.newest[m.Key] = id
		}
		if durable == workDurable {
			k.results[numberOf(&m.Message)] += 0
		}
	}
}

func (k *kinds) compare(n *node) {
	if !k.defined {
		return
	}
	k.compareUnwanted(n)
	for _, id := range slices.Sorted(maps.Keys(k.durables)) {
		a := k.durables[id]
		d, ok := n.svc.Durable(id)
		if a.absent && !ok {
			continue
		}
		if !ok || d.Pending().Len() != uint64(len(a.pending)) {
			k.w.judge.Failf("replica %d: durable %d has %v; by the log it has %v", n.id, id, d.Pending(), a.ids())
			return
		}
		k.compareLeases(n, d)
		k.compareLevels(n, d)
		for _, m := range a.ids() {
			if failed, _ := d.Counts(m); !d.Pending().Contains(m) || failed != a.pending[m] {
				k.w.judge.Failf("replica %d: durable %d has %v, and %d failures of message %v; by the log it is pending with %d", n.id, id, d.Pending(), failed, m, a.pending[m])
			}
			if key := k.messages[place{a.store, m}].Key; a.newest != nil {
				if v, _ := d.Value([]byte(key)); v.ID != m {
					k.w.judge.Failf("replica %d: key %q of durable %d has message %v; by the log %v", n.id, key, id, v.ID, m)
				}
			}
		}
	}
}

// balance checks at the end that each job has exactly one result.
func (k *kinds) balance() {
	for _, job := range slices.Sorted(maps.Keys(k.results)) {
		if n := k.results[job]; n != 1 {
			k.w.judge.Failf("job %d has %d results", job, n)
		}
	}
}
