package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// queueRig has level 2, and keeps the data of its entries.
type queueRig struct {
	*rig
	bodies map[uint64][]byte
}

func newQueueRig(t testing.TB, rules *statepb.Rules) *queueRig {
	r := &queueRig{newRig(t), map[uint64][]byte{}}
	r.want(OK, AppendRaise(nil, LevelQueues))
	r.rule(rules)
	return r
}

// rule defines the shared durable 10 with rules, in a store that retains everything. It leaves out messages whose k is x.
func (r *queueRig) rule(rules *statepb.Rules) {
	r.t.Helper()
	rules.Durable, rules.Priority = 10, "k"
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{}, Durables: []*statepb.Rules{rules}},
		&statepb.Durable{Id: 10, Name: "jobs", Kind: uint32(durable.KindShared), Matcher: `{"k":{"not":"x"}}`})
	r.want(OK, AppendCloseSession(nil, x))
}

// put publishes a batch whose messages have these values of k.
func (r *queueRig) put(keys ...string) Result {
	r.t.Helper()
	c := AppendPublish(nil, 1, 0, 0, 0, newBatch(r.t, 1, keys...))
	got := r.one(c)
	r.bodies[r.index] = append(make([]byte, 100), c...)
	return got
}

// copied returns a cluster with these rules that has loaded a saved state of r.
func (r *queueRig) copied(rules *statepb.Rules) *queueRig {
	r.t.Helper()
	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, func(entry uint64) ([]byte, error) { return r.bodies[entry], nil })
	if err != nil {
		r.t.Fatal(err)
	}
	to := newQueueRig(r.t, rules)
	to.load(file.Bytes(), about)
	to.want(OK, AppendResume(nil))
	return to
}

func (r *queueRig) wantPriorities(want ...uint64) {
	r.t.Helper()
	if got := r.durable(10).Priorities(); !slices.Equal(got, want) {
		r.t.Fatalf("the levels have %v messages, want %v", got, want)
	}
}

func (r *queueRig) wantPossible(want ...uint32) {
	r.t.Helper()
	for i, n := range want {
		if _, got := r.durable(10).Counts(message.ID(i + 1)); got != n {
			r.t.Fatalf("message %d may have been delivered %d times, want %d", i+1, got, n)
		}
	}
}

func TestRulesOfQueuesNeedTheirLevel(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, 1))
	r.want(Invalid, AppendDefine(nil, &statepb.Deploy{Revision: 1}, &statepb.RuleSet{Stores: []*statepb.StoreRules{
		{Store: 1, Durables: []*statepb.Rules{{Durable: 10, SpareHeld: true}}},
	}}))
	r.want(Invalid, AppendRankWatermark(nil, 10, 0, 1))
}

func TestPrioritiesFollowTheDefinition(t *testing.T) {
	r := newQueueRig(t, &statepb.Rules{})
	r.put("2", "1")
	r.wantPriorities()
	r.rule(&statepb.Rules{Priorities: 3})
	r.wantPriorities(2, 0, 0)
	r.put("2", "x", "99", "1", "soon", "-1")
	r.wantPriorities(4, 1, 2)
	r.rule(&statepb.Rules{Priorities: 2})
	r.put("2")
	r.wantPriorities(4, 2, 2)
	r.copied(&statepb.Rules{Priorities: 2}).wantPriorities(4, 2, 2)
	r.copied(&statepb.Rules{}).wantPriorities()
	r.want(OK, AppendSettle(nil, 10, []Range{{3, 5}}))
	r.wantPriorities(4, 2)
	r.rule(&statepb.Rules{})
	r.wantPriorities()
	r.copied(&statepb.Rules{Priorities: 2}).wantPriorities(6, 0)
}

// An urgent message at the end of a backlog must not make the backlog look delivered.
func TestEachPriorityHasItsOwnMarks(t *testing.T) {
	r := newQueueRig(t, &statepb.Rules{Priorities: 2})
	r.put("0", "0", "0", "1")
	r.entry(AppendRankWatermark(nil, 10, 1, 4), AppendRankWatermark(nil, 10, 0, 1))
	r.copied(&statepb.Rules{Priorities: 2}).wantPossible(1, 0, 0, 1)
	r.wantPossible(0, 0, 0, 0)
	r.term++
	r.want(OK, AppendMark(nil, 10, 4))
	r.wantPossible(2, 0, 0, 2)
	r.rule(&statepb.Rules{})
	r.wantPossible(2, 2, 2, 2)
}

func TestSparedMessagesAreCondemnedOnlyIfTheyMayBeHeld(t *testing.T) {
	r := newQueueRig(t, &statepb.Rules{SpareHeld: true, MessageTtl: int64(time.Second)})
	r.put("", "", "", "")
	r.put("0", "0", "0", "0")
	r.want(OK, AppendWatermark(nil, 10, 6))
	r.pass(2 * time.Second)
	d := r.durable(10)
	if _, _, due := d.NextDue(0, 99); due || d.Condemned().Len() != d.Pending().Len() || d.Pending().Last() != 6 || d.Dropped(Expired) != 2 {
		t.Fatalf("%v, %d condemned, %d expired", d.Pending(), d.Condemned().Len(), d.Dropped(Expired))
	}
}

// A limit without letters must not delete a message that waits to become a letter.
func TestALimitLeavesExpiredLettersAlone(t *testing.T) {
	r := newQueueRig(t, &statepb.Rules{DeadLetterExpired: true, MessageTtl: int64(time.Second), MessageLimit: 2})
	r.put("0", "0")
	r.pass(2 * time.Second)
	r.put("0", "0", "0")
	if d := r.durable(10); d.Pending().String() != "4 pending: 1-2 4-5" || d.Condemned().Of(int(Expired)).Len() != 2 {
		t.Fatalf("%v, %d condemned", d.Pending(), d.Condemned().Len())
	}
}

func TestAFullDurableRefuses(t *testing.T) {
	r := newQueueRig(t, &statepb.Rules{DiscardRefuse: true, MessageLimit: 3})
	r.put("0", "0")
	if got := r.put("0", "0"); got.Code != StoreFull || got.Durable != 10 || !strings.Contains(got.Detail, `durable "jobs"`) || r.m.Stats()[0].LastID != 2 {
		t.Fatalf("%+v", got)
	}
	if got := r.put("0", "0", "0", "0"); !strings.Contains(got.Detail, "never fit") {
		t.Fatalf("%+v", got)
	}
	if got := r.put("0", "x", "x"); got.Code != OK {
		t.Fatalf("only one of three is for the durable: %+v", got)
	}
	b := newBatch(t, 1, "0")
	transact := func(posts int, settled ...uint64) []byte {
		return AppendTransact(nil, 0, 0, 0, &statepb.Transact{
			Posts: slices.Repeat([]*statepb.Post{post(1, b)}, posts), Settles: []*statepb.SettleIn{{Durable: 10, Ranges: settled}},
		}, slices.Repeat([][]byte{b}, posts)...)
	}
	r.want(StoreFull, transact(1))
	r.want(StoreFull, transact(2, 1, 1, 1, 1, 4, 5))
	r.want(OK, transact(2, 1, 2))
	r.rule(&statepb.Rules{DiscardRefuse: true, ByteLimit: 1})
	r.want(StoreFull, transact(1))
	r.want(OK, transact(1, 6, 7))
	if d := r.durable(10); d.Pending().Len() != 2 || d.Dropped(Discarded) != 0 {
		t.Fatalf("%v, %d discarded", d.Pending(), d.Dropped(Discarded))
	}
}

func TestAPurgeSparesWhatItNames(t *testing.T) {
	r := newQueueRig(t, &statepb.Rules{SpareHeld: true})
	r.put(slices.Repeat([]string{"0"}, 10)...)
	got := r.want(OK, AppendPurge(nil, &statepb.Purge{Durable: 10, First: 2, Last: 8, Spared: []uint64{2, 2, 5, 6, 8, 9}}))
	if p := r.durable(10).Pending().String(); got.Last != 3 || p != "7 pending: 1-2 5-6 8-10" {
		t.Fatalf("%d were deleted; %s", got.Last, p)
	}
}

// Rules change at random. Every message keeps its level, and leaves only for a reason that the rules name. A restarted
// machine and a loaded state have the same messages.
func TestQueuesAtRandom(t *testing.T) {
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 52))
		random := func() *statepb.Rules {
			return &statepb.Rules{
				Priorities: 32, MessageTtl: rng.Int64N(2) * 3e9, MessageLimit: rng.Uint64N(2) * 30, ByteLimit: rng.Uint64N(2) * 900,
				DiscardNewest: rng.IntN(3) == 0, DiscardRefuse: rng.IntN(5) == 0, SpareHeld: rng.IntN(2) == 0,
				DeadLetterExpired: seed%2 == 0, DeadLetterDiscarded: seed%2 == 0 || rng.IntN(2) == 0,
			}
		}
		rules, levels := random(), map[message.ID]int{}
		r := newQueueRig(t, rules)
		for step := range 120 {
			last := uint64(r.m.Stats()[0].LastID)
			from := 1 + message.ID(rng.Uint64N(last+1))
			switch rng.IntN(10) {
			case 0:
				rules = random()
				r.rule(rules)
			case 1:
				r.pass(time.Second)
			case 2, 3:
				r.want(OK, AppendSettle(nil, 10, []Range{{from, from + message.ID(rng.IntN(9))}}))
			case 4:
				r.term += rng.Uint64N(2)
				r.want(OK, AppendRankWatermark(nil, 10, rng.IntN(32), from))
			case 5:
				r.want(OK, AppendRewind(nil, 10, &statepb.Start{Id: uint64(from)}))
				r.replayRanked(levels)
			default:
				var keys []string
				for range 1 + rng.IntN(12) {
					keys = append(keys, []string{"x", "0", strconv.Itoa(rng.IntN(32))}[rng.IntN(3)])
				}
				if got := r.put(keys...); got.Code == OK {
					for i, k := range keys {
						if level, err := strconv.Atoi(k); err == nil {
							levels[got.First+message.ID(i)] = level
						}
					}
				}
			}
			d := r.durable(10)
			if seed%2 == 0 && d.Dropped(Expired)+d.Dropped(Discarded) > 0 {
				t.Fatalf("seed %d, step %d: a message has left without a letter", seed, step)
			}
			d.d.open().Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
				for id := first; id < first+message.ID(n); id++ {
					if at, ok := d.d.ext.ranked.Find(id); !ok || at != levels[id] {
						t.Fatalf("seed %d, step %d: message %v has level %d, want %d", seed, step, id, at, levels[id])
					}
				}
				return true
			})
			if step%7 == 0 {
				again := r.restarted()
				if again.Hash() != r.m.Hash() || r.pages.hash() != r.m.Hash() {
					t.Fatalf("seed %d, step %d: the saved pages differ from the state", seed, step)
				}
				if step%2 == 0 {
					r.m = again
				}
			}
		}
		describe := func(d Durable) string {
			return fmt.Sprint(d.Pending(), d.Priorities(), d.Condemned().Of(0), d.Condemned().Of(1))
		}
		if a, b := describe(r.durable(10)), describe(r.copied(rules).durable(10)); a != b {
			t.Fatalf("seed %d: saved %s, loaded %s", seed, a, b)
		}
	}
}

// replayRanked ends the replay of durable 10. It wants the messages that have a level.
func (r *queueRig) replayRanked(levels map[message.ID]int) {
	r.t.Helper()
	for _, p := range r.m.Replays() {
		c := &statepb.Backfill{Durable: 10, Next: uint64(p.Next), End: uint64(p.End), All: true}
		r.want(Stale, AppendBackfill(nil, c))
		c.All = false
		for id := p.Next; id <= p.End; id++ {
			if level, ok := levels[id]; ok {
				c.Ranges, c.Levels = append(c.Ranges, uint64(id), uint64(id)), append(c.Levels, byte(level))
			}
		}
		r.want(OK, AppendBackfill(nil, c))
		for i := 0; i < len(c.Ranges); i += 2 {
			if id := message.ID(c.Ranges[i]); !r.durable(10).d.open().Contains(id) {
				r.t.Fatalf("the replay lacks message %v", id)
			}
		}
	}
}

// BenchmarkMemoryOfPriorities reports the heap for each of 10,000,000 pending messages, with levels in random order.
func BenchmarkMemoryOfPriorities(b *testing.B) {
	for _, levels := range []uint32{0, 32} {
		b.Run(fmt.Sprint("levels=", levels), func(b *testing.B) {
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(heapForEach(b, levels, 10_000_000), "B/message")
		})
	}
}

func TestPrioritiesTakeLittleMemory(t *testing.T) {
	if more := heapForEach(t, 32, 500_000) - heapForEach(t, 0, 500_000); more > 8 {
		t.Fatalf("32 levels take %.1f bytes more for each message", more)
	}
}

// heapForEach returns the heap that a machine takes for each of n pending messages.
func heapForEach(t testing.TB, levels uint32, n int) float64 {
	const each = 500
	r, rng := newQueueRig(t, &statepb.Rules{Priorities: levels}), rand.New(rand.NewPCG(1, 2))
	commands := make([][]byte, 61)
	for i := range commands {
		keys := make([]string, each)
		for k := range keys {
			keys[k] = strconv.Itoa(rng.IntN(32))
		}
		commands[i] = AppendPublish(nil, 1, 0, 0, 0, newBatch(t, 1, keys...))
	}
	heap := func() float64 {
		var stats runtime.MemStats
		r.m.Changed(func(_, _ []byte) {})
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	before := heap()
	for range n / each {
		r.unchecked(commands[rng.IntN(len(commands))])
	}
	after := heap()
	runtime.KeepAlive(commands)
	if got := r.durable(10).Pending().Len(); got != uint64(n) {
		t.Fatalf("%d messages are pending, want %d", got, n)
	}
	return (after - before) / float64(n)
}

func TestAdoptionKeepsThePrioritiesOfATemplateThatGoes(t *testing.T) {
	r, shared := &queueRig{newRig(t), map[uint64][]byte{}}, uint32(durable.KindShared)
	r.want(OK, AppendRaise(nil, LevelQueues))
	r.define(&statepb.Store{}, &statepb.StoreRules{Templates: []*statepb.Rules{{Template: "urgent", Priorities: 2, Priority: "k"}}})
	r.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "jobs", Kind: shared, Template: "urgent"}))
	r.put("0", "1", "1")
	listing := &statepb.Store{Id: 1, Name: "flights", Durables: []*statepb.Durable{{Id: 10, Name: "jobs", Kind: shared}}}
	rules := &statepb.StoreRules{Store: 1, Durables: []*statepb.Rules{{Durable: 10, Priorities: 2, Priority: "k"}}}
	r.want(NameTaken, AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{listing}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{rules}}))
	r.wantPriorities(1, 2)
}
