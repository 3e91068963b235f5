package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// layout describes a store with at most one durable, whose name is always the same.
type layout struct {
	store, durable uint64 // ids; 0 leaves it out
	kind           durable.Kind
	matcher        string
	limit          uint64 // of the store
	rules, all     *statepb.Rules
}

func (l layout) define(m *Machine) []byte {
	deploy, set := &statepb.Deploy{Revision: m.revision + 1}, &statepb.RuleSet{}
	s, rules := &statepb.Store{Id: l.store, Name: "flights", MessageLimit: l.limit}, &statepb.StoreRules{Store: l.store, All: l.all}
	if l.durable != 0 {
		s.Durables = []*statepb.Durable{{Id: l.durable, Name: "d", Kind: uint32(l.kind), Matcher: l.matcher}}
	}
	if l.durable != 0 && l.rules != nil {
		l.rules.Durable = l.durable
		rules.Durables = append(rules.Durables, l.rules)
	}
	if l.store != 0 {
		deploy.Stores, set.Stores = append(deploy.Stores, s), append(set.Stores, rules)
	}
	return AppendDefine(nil, deploy, set)
}

const month = 30 * 24 * time.Hour

// backlogCase is a kind of backlog, with the names of the changes that concern it.
type backlogCase struct {
	name    string
	layout  layout
	fill    func(i int, m *message.Message)
	changes string
}

func backlogCases() []backlogCase {
	const limits = "durable store purge count bytes above newest refuse age"
	queue := layout{store: 1, durable: 10, kind: durable.KindShared}
	table, some, retained, both := queue, queue, queue, queue
	table.kind = durable.KindMap
	some.matcher = `{"k":0}`
	retained.durable, retained.all = 0, &statepb.Rules{MessageTtl: int64(month)}
	both.all = retained.all
	plain := func(i int, m *message.Message) { m.Body = make([]byte, i%7) }
	return []backlogCase{
		{"plain", queue, plain, limits + " letters"},
		{"scattered", some, func(i int, m *message.Message) { m.SetInt("k", int64(i%2)) }, limits + " letters"},
		{"retained", retained, plain, "retention room time"},
		{"wanted", both, plain, "durable room"},
		{"ttl", queue, func(_ int, m *message.Message) { m.TTL = month }, "time"},
		{"ttls", queue, func(i int, m *message.Message) { m.TTL = month + time.Duration(uint64(i)*spread%uint64(month)) }, "durable store time"},
		{"map", table, ownKey, "durable store purge count age"},
	}
}

// change gives apply the commands of a change, and then an Advance as long as one is due.
func (c backlogCase) change(r *rig, name string, apply func([]byte)) {
	l := c.layout
	l.rules = map[string]*statepb.Rules{
		"count": {MessageLimit: 10}, "bytes": {ByteLimit: 1000}, "above": {ByteLimit: 1 << 40}, "age": {MessageTtl: 1},
		"newest": {ByteLimit: 1000, DiscardNewest: true}, "refuse": {ByteLimit: 1000, DiscardRefuse: true},
		"letters": {MessageLimit: 10, DeadLetterDiscarded: true},
	}[name]
	switch name {
	case "durable":
		l.durable++
	case "store":
		l.store, l.durable = 2, 11
	case "retention":
		l.all = nil
	case "room":
		l.limit = 10
	case "time":
		r.now += int64(3 * month)
		r.term++ // a leader finds the alarms of a loaded state
	}
	apply(l.define(r.m))
	if name == "room" {
		apply(AppendPublish(nil, 1, 0, 1, 1, plainBatch(r.t, 1, 1)))
	}
	for more := name == "purge"; more; {
		p := &statepb.Purge{Store: 1}
		p.Last, more = r.m.PurgePiece(p)
		apply(AppendPurge(nil, p))
	}
	for wait, ok := r.m.Due(); ok && wait == 0; wait, ok = r.m.Due() {
		apply(AppendAdvance(nil, nil))
	}
}

// filled returns a rig with so many single messages.
func (c backlogCase) filled(t testing.TB, level Level, piece, n int) *rig {
	r := newRig(t)
	r.m.SetPiece(piece)
	r.want(OK, AppendRaise(nil, level))
	r.want(OK, c.layout.define(r.m))
	r.flood(n, 1, c.fill)
	return r
}

// twice applies a command also to a replica that has just started, and compares the two.
func (r *rig) twice(command []byte) Result {
	r.t.Helper()
	twin := *r
	twin.m = r.restarted()
	twin.m.SetPiece(r.m.pieceSteps)
	got, want := twin.one(command), r.one(command)
	if got.Code != want.Code || twin.m.Hash() != r.m.Hash() || !slices.Equal(twin.live(), r.live()) {
		r.t.Fatalf("entry %d, %s: a restarted replica differs; it answers %+v for %+v", r.index, Command(command), got, want)
	}
	return want
}

// Each change works in pieces, continues after a restart, and ends as it does at the level before.
func TestChangesWorkInPieces(t *testing.T) {
	const piece, n = 256, 800
	for _, c := range backlogCases() {
		for name := range strings.FieldsSeq(c.changes) {
			t.Run(c.name+"/"+name, func(t *testing.T) {
				old, r := c.filled(t, LevelPieces-1, piece, n), c.filled(t, LevelPieces, piece, n)
				c.change(old, name, func(command []byte) {
					old.one(command)
					if old.m.Chores() > 0 {
						t.Fatal("an old entry leaves a chore")
					}
				})
				turns := 0
				c.change(r, name, func(command []byte) {
					before := r.weighed()
					turns++
					if turns < 8 {
						r.twice(command)
					} else {
						r.unchecked(command)
					}
					if work := max(len(r.dead()), r.weighed()-before); work > piece+pageBatches {
						t.Fatalf("%s frees or weighs %d messages", Command(command), work)
					}
				})
				r.twice(AppendTick(nil, nil))
				if got, want := fmt.Sprint(r.m.Stats(), r.live()), fmt.Sprint(old.m.Stats(), old.live()); got != want || r.m.Chores() > 0 {
					t.Errorf("%d chores and\n%s, want\n%s", r.m.Chores(), got, want)
				}
			})
		}
	}
}

func (r *rig) weighed() (n int) {
	for _, d := range r.m.durables {
		n += int(d.quota.messages)
	}
	return n
}

// A full store must not give up retained messages for the room that a chore is about to free.
func TestChoreCostsNoRetainedMessage(t *testing.T) {
	c := backlogCases()[0]
	c.layout.limit, c.layout.all = 1000, &statepb.Rules{MessageLimit: 500}
	r := c.filled(t, LevelPieces, 128, 1000)
	c.layout.durable = 0
	r.want(OK, AppendSettle(nil, 10, []Range{{501, 1000}}))
	r.want(OK, c.layout.define(r.m))
	publish := AppendPublish(nil, 1, 0, 1, 1, plainBatch(t, 1, 400))
	if got := r.want(StoreFull, publish); !strings.HasSuffix(got.Detail, stillFreeing) || r.durable(RetainedBy(1)).Pending().Len() != 500 {
		t.Errorf("%s; %v", got.Detail, r.durable(RetainedBy(1)).Pending())
	}
	r.pass(time.Second)
	r.want(OK, publish)
}

// A store that its retention fills takes messages during a chore, and then drops exactly the oldest.
func TestRetentionContinuesDuringAChore(t *testing.T) {
	c := backlogCases()[3]
	c.layout.limit = 1000
	r := c.filled(t, LevelPieces, 128, 1000)
	c.layout.durable = 0
	r.want(OK, c.layout.define(r.m))
	r.want(OK, r.batchOf(1, 100))
	r.want(StoreFull, r.batchOf(1, 100))
	if n := r.want(OK, AppendPurge(nil, &statepb.Purge{Store: 1, Last: 50})).Last; n != 50 {
		t.Errorf("%d messages were purged", n)
	}
	r.pass(time.Second)
	if got := r.durable(RetainedBy(1)).Pending().String(); got != "1000 pending: 101-1100" {
		t.Error(got)
	}
}

// A limit below the backlog of a durable costs no retained message, because that would not make room.
func TestHopelessLimitDropsNothing(t *testing.T) {
	c := backlogCases()[3]
	r := c.filled(t, LevelPieces, 128, 1000)
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 500}}))
	c.layout.limit = 100
	r.want(OK, c.layout.define(r.m))
	r.want(StoreFull, r.batchOf(1, 1))
}

// A mass expiry in one durable leaves steps for the next one, and hurries the leader.
func TestMassExpiryLeavesAShare(t *testing.T) {
	c := backlogCases()[3]
	c.layout.rules = &statepb.Rules{MessageTtl: int64(month)}
	r := c.filled(t, LevelPieces, 256, 1000)
	r.now += int64(2 * month)
	r.want(OK, AppendAdvance(nil, nil))
	if n := r.durable(RetainedBy(1)).Dropped(Expired); n == 0 || !r.m.Behind() {
		t.Errorf("%d messages have expired; behind: %v", n, r.m.Behind())
	}
}

// Publishers alone bring a chore to its end. A later definition does not weigh the backlog again.
func TestPublishersCannotOutrunAChore(t *testing.T) {
	c := backlogCases()[0]
	r := c.filled(t, LevelPieces, 128, 1000)
	c.layout.rules = &statepb.Rules{ByteLimit: 20_000}
	r.want(OK, c.layout.define(r.m))
	r.flood(3000, 1, c.fill)
	weighed := r.weighed()
	r.want(OK, c.layout.define(r.m))
	if p := r.durable(10).Pending(); r.m.Chores() > 0 || r.weighed() != weighed || p.Floor() != message.ID(4001-p.Len()) {
		t.Errorf("%d chores, %d of %d weighed, %v", r.m.Chores(), r.weighed(), weighed, p)
	}
}

// The leader gets a large excess in pieces, which spare the held message.
func TestExcessInPieces(t *testing.T) {
	c := backlogCases()[0]
	r := c.filled(t, LevelPieces, 256, 1000)
	r.want(OK, AppendWatermark(nil, 10, 1))
	c.layout.rules = &statepb.Rules{MessageLimit: 10, SpareHeld: true}
	r.unchecked(c.layout.define(r.m))
	for {
		excess := r.m.Excess(r.durable(10), []Range{{1, 1}})
		if len(excess) == 0 {
			break
		}
		r.unchecked(AppendTrim(nil, 10, excess))
		if n := len(r.dead()); n > 256 {
			t.Fatalf("a Trim frees %d entries", n)
		}
	}
	if got := r.durable(10).Pending().String(); got != "11 pending: 1 991-1000" {
		t.Error(got)
	}
}

// The machine asks for a checkpoint before many dead entries pile up.
func TestPiecesAskForCheckpoints(t *testing.T) {
	for _, name := range []string{"durable", "store", "purge", "count", "age"} {
		c := backlogCases()[0]
		r := c.filled(t, LevelPieces, 256, 4000)
		c.change(r, name, func(command []byte) {
			r.unchecked(command)
			if n := len(r.m.entries.dead); n > unsavedPieces*(256+pageBatches) {
				t.Fatalf("%s: %d dead entries wait", name, n)
			}
			if r.m.WantsCheckpoint() {
				r.changedPages(0)
				r.dead()
			}
		})
	}
}

// The deletion of a backlog between two others removes chunks and pages from the middle of their lists.
func TestDeletionInTheMiddle(t *testing.T) {
	r := backlogCases()[0].filled(t, LevelPieces, 0, 12_000)
	r.want(OK, AppendSettle(nil, 10, []Range{{3000, 4000}, {1000, 2000}, {9000, 10_000}, {11_500, 12_000}}))
	r.twice(AppendSettle(nil, 10, []Range{{500, 11_000}}))
}

// A full store finds a retained batch between closed pages that a durable wants, and opens few of these.
func TestFullStoreSkipsWantedPages(t *testing.T) {
	c := backlogCases()[3]
	c.layout.limit = 2000
	r := c.filled(t, LevelPieces, 0, 2000)
	r.want(OK, AppendSettle(nil, 10, []Range{{700, 700}}))
	r.m = r.restarted()
	r.want(OK, r.batchOf(1, 1))
	r.want(StoreFull, r.batchOf(1, 1))
	if open := len(r.m.stores[0].index.hot); open > 4 {
		t.Errorf("%d pages are open", open)
	}
	r.want(OK, AppendSettle(nil, 10, []Range{{300, 300}}))
	r.want(OK, r.batchOf(1, 1))
}

// Chores meet each other, publishers, rewinds, leaders, suspensions, seals and saved states in any order.
func TestChoresAtRandom(t *testing.T) {
	seen := map[choreKind]bool{}
	for seed := range uint64(12) {
		rng, r, log := rand.New(rand.NewPCG(seed, 1)), newRig(t), map[uint64][]byte{}
		r.m.SetPiece(16 << (seed % 3 * 2))
		r.want(OK, AppendRaise(nil, LevelPieces))
		l := layout{store: 1, durable: 10, kind: []durable.Kind{durable.KindShared, durable.KindMap}[seed%2], matcher: []string{"", `{"k":0}`}[seed/2%2]}
		r.want(OK, l.define(r.m))
		for range 250 {
			command := l.random(r, rng)
			r.twice(command)
			log[r.index] = append(make([]byte, 100), command...)
			for _, c := range r.m.chores.list {
				seen[c.kind] = true
			}
			if r.m.Chores() > 0 && rng.IntN(8) == 0 {
				r.copyThroughFile(l, log)
			}
		}
		r.want(OK, AppendResume(nil))
		r.want(OK, layout{}.define(r.m))
		r.pass(time.Minute)
		r.restarted()
		if len(r.live()) > 0 || len(r.pages) > 2 {
			t.Errorf("seed %d: entries %v and %d pages are left", seed, r.live(), len(r.pages))
		}
	}
	if len(seen) != int(choreShrink)+1 {
		t.Errorf("only these kinds of chores: %v", seen)
	}
}

// random returns the next command for the store. Ids of stores and durables return.
func (l *layout) random(r *rig, rng *rand.Rand) []byte {
	s := r.m.store(l.store)
	id := message.ID(1 + rng.Uint64N(s.counter+1))
	switch n := rng.IntN(60); {
	case r.m.suspended && n < 20:
		return AppendResume(nil)
	case s.sealed != 0 && n < 20:
		return AppendLift(nil, l.store, 1, 0, 0)
	case n < 25:
		var b message.Builder
		for range 1 + rng.IntN(40) {
			m := message.Message{Key: fmt.Sprint(rng.IntN(1000)), TTL: time.Duration(n%2) * time.Second}
			m.SetInt("k", rng.Int64N(2))
			if err := b.Add(&m); err != nil {
				r.t.Fatal(err)
			}
		}
		return b.AppendTo(AppendPublishMoreHeader(nil, l.store, 0, 1, 1), message.Options{})
	case n < 38:
		r.now += 1e8
		r.term += uint64(n % 2)
		return AppendAdvance(nil, nil)
	case n < 43:
		return AppendSettle(nil, l.durable, []Range{{id, id + 50}})
	case n == 43:
		return AppendRewind(nil, l.durable, &statepb.Start{Id: uint64(id)})
	case n == 44:
		return AppendSuspend(nil, 0)
	case n == 45:
		return AppendSeal(nil, l.store, 1)
	case n < 52 || r.m.suspended:
		l.rules = &statepb.Rules{MessageLimit: rng.Uint64N(3) * 60, ByteLimit: rng.Uint64N(3) * 1500, DiscardNewest: n%3 == 0, DiscardRefuse: n%3 == 1, DeadLetterDiscarded: n%2 == 0}
	case n < 55:
		l.limit = rng.Uint64N(3) * 100
	case n < 57:
		l.all = []*statepb.Rules{nil, {MessageLimit: 1000}, {ByteLimit: 5000}}[rng.IntN(3)]
	case n < 59:
		l.durable ^= 1
	default:
		l.store, l.durable = 3-l.store, l.durable^2
	}
	return l.define(r.m)
}

// copyThroughFile checks that another cluster loads the saved state, and then ends its chores. The rig checks its index and its limits.
func (r *rig) copyThroughFile(l layout, log map[uint64][]byte) {
	r.t.Helper()
	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, func(entry uint64) ([]byte, error) { return log[entry], nil })
	if err != nil {
		r.t.Fatal(err)
	}
	to := newRig(r.t)
	to.m.SetPiece(256)
	l.store = 1
	to.want(OK, AppendRaise(nil, LevelPieces))
	to.want(OK, l.define(to.m))
	to.load(file.Bytes(), about)
	to.twice(AppendResume(nil))
	to.pass(time.Second)
	if to.m.Chores() > 0 {
		r.t.Fatal("the copy keeps its chores")
	}
}
