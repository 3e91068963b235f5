package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
)

// pickyRig has a store whose durables want the messages of keyBatch whose key begins with a, b or c.
func pickyRig(t *testing.T, level Level, refuse bool) (r *rig, session uint64) {
	r = newRig(t)
	if level > 0 {
		r.want(OK, AppendRaise(nil, level))
	}
	latest := keyedDurable(12, "c", durable.KindLastValue)
	latest.Matcher = `{"first":"c"}`
	return r, r.define(&statepb.Store{}, &statepb.StoreRules{RefuseUnwanted: refuse},
		withMatcher(10, "a", `{"first":"a"}`), withMatcher(11, "b", `{"first":"b"}`), withMatcher(13, "a too", `{"first":"a"}`), latest)
}

func unwantedIn(m *Machine, from string) uint64 { return m.Unwanted(Store{m.store(1)}, from) }

func (r *rig) wantUnwanted(from string, want uint64) {
	r.t.Helper()
	if got := unwantedIn(r.m, from); got != want {
		r.t.Fatalf("%d unwanted messages from %q, want %d", got, from, want)
	}
}

func mustBeWanted(session uint64, attempt uint32, sequence uint64, batch []byte) []byte {
	return append(AppendPublishWantedHeader(nil, 1, session, attempt, sequence), batch...)
}

// Each message counts once: in batches of which a part is wanted, in transactions, and although its batch comes again.
func TestUnwantedMessagesAgreeWithALedger(t *testing.T) {
	for level := range NewestLevel + 1 {
		r, x := pickyRig(t, level, false)
		r.m.Count(true)
		rng, want := rand.New(rand.NewPCG(1, uint64(level))), uint64(0)
		batch := func() []byte {
			keys, kinds := make([]string, 1+rng.IntN(1+rng.IntN(200))), []string{"a", "b", "c1", "c2", "x"}[rng.IntN(5):]
			for i := range keys {
				if keys[i] = kinds[rng.IntN(len(kinds))]; keys[i] == "x" {
					want++
				}
			}
			return keyBatch(t, 1, keys...)
		}
		for sequence := uint64(1); sequence <= 60; sequence++ {
			command, head := AppendPublish(nil, 1, x, 1, sequence, nil), new(statepb.Transact)
			var batches [][]byte
			for range sequence % 3 {
				batches = append(batches, batch())
				head.Posts = append(head.Posts, post(1, batches[len(batches)-1]))
			}
			if len(batches) > 0 {
				command = AppendTransact(nil, x, 1, sequence, head, batches...)
			} else {
				command = append(command, batch()...)
			}
			r.want(OK, command)
			r.term += sequence % 2
			r.want(OK, command)
			r.wantUnwanted("", want)
		}
		if got := (Store{r.m.store(1)}).TakeTally(); got.Unwanted != want || got.UnwantedFromLinks != 0 {
			t.Errorf("level %d: the tally is %+v, want %d", level, got, want)
		}
		if level < LevelUnwanted {
			want = 0 // no page has the count
		}
		if again := r.restarted(); unwantedIn(again, "") != want || again.Hash() != r.m.Hash() {
			t.Errorf("level %d: %d after a restart, want %d", level, unwantedIn(again, ""), want)
		}
	}
}

// Replicas have counted from different moments, so the state cannot take their counts over.
func TestUnwantedCountBeginsAgainWithItsLevel(t *testing.T) {
	r, _ := pickyRig(t, LevelUnwanted-1, false)
	r.want(OK, AppendPublish(nil, 1, 0, 0, 0, keyBatch(t, 1, "x", "x")))
	r.want(OK, AppendRaise(nil, LevelUnwanted))
	r.want(OK, AppendPublish(nil, 1, 0, 0, 0, keyBatch(t, 1, "x")))
	r.wantUnwanted("", 1)
}

func TestRetentionAndLinksWantMessages(t *testing.T) {
	for _, rules := range []*statepb.StoreRules{{All: &statepb.Rules{}}, {Links: []*statepb.Link{{To: "hq"}}}} {
		r := newRig(t)
		r.want(OK, AppendRaise(nil, LevelUnwanted))
		r.want(OK, mustBeWanted(r.define(&statepb.Store{}, rules), 1, 1, keyBatch(t, 1, "x")))
		r.wantUnwanted("", 0)
	}
}

func TestUnwantedBatchIsRefused(t *testing.T) {
	for _, byStore := range []bool{false, true} {
		r, x := pickyRig(t, LevelUnwanted, byStore)
		publish := func(attempt uint32, sequence uint64, keys ...string) []byte {
			if byStore {
				return AppendPublish(nil, 1, x, attempt, sequence, keyBatch(t, 1, keys...))
			}
			return mustBeWanted(x, attempt, sequence, keyBatch(t, 1, keys...))
		}
		got := r.want(Unwanted, publish(1, 1, append(slices.Repeat([]string{"a", "c1"}, 35), "x", "b", "x")...))
		if !strings.Contains(got.Detail, "2 of the 73 messages of a batch, first message 71;") {
			t.Error(got.Detail)
		}
		r.want(Aborted, publish(1, 2, "a"))
		// The map wants both messages of its key, although it keeps one.
		if got := r.want(OK, publish(2, 1, "c1", "c1", "a")); got.First != 1 || r.durable(10).Pending().Len() != 1 {
			t.Errorf("the refused batch has left traces: %+v", got)
		}
		r.define(&statepb.Store{}, &statepb.StoreRules{RefuseUnwanted: byStore})
		if got := r.want(OK, publish(2, 1, "c1", "c1", "a")); !got.Duplicate {
			t.Errorf("a stored batch is answered %+v after its durables were deleted", got)
		}
		r.wantUnwanted("", 0)
	}
}

func TestPublisherWithoutAnswersIsNotRefused(t *testing.T) {
	r, _ := pickyRig(t, LevelUnwanted, true)
	r.want(OK, AppendPublish(nil, 1, 0, 0, 0, keyBatch(t, 1, "a", "x")))
	r.wantUnwanted("", 1)
}

func TestUnwantedTransactionIsRefused(t *testing.T) {
	r, x := pickyRig(t, LevelUnwanted, false)
	good, bad := keyBatch(t, 1, "a"), subjectBatch(t, "orders.eu")
	transact := func(sequence uint64, batches ...[]byte) []byte {
		head := underKey(1, 7, batches...)
		head.MustBeWanted = true
		return AppendTransact(nil, x, 1, sequence, head, batches...)
	}
	if got := r.want(Unwanted, transact(1, good, bad)); !strings.Contains(got.Detail, `the message with the subject "orders.eu"`) || r.m.store(1).last() != 0 {
		t.Errorf("%s; the last id is %v", got.Detail, r.m.store(1).last())
	}
	r.want(Unwanted, transact(1, good, bad))
	first := r.want(OK, transact(2, good)) // the refusal has left no key
	r.define(&statepb.Store{}, &statepb.StoreRules{RefuseUnwanted: true})
	r.repeated(transact(3, good), first)
	r.wantUnwanted("", 0)
}

func TestDemandsNeedTheirLevel(t *testing.T) {
	r, x := pickyRig(t, LevelUnwanted-1, true)
	batch := keyBatch(t, 1, "x")
	r.want(Invalid, mustBeWanted(x, 1, 1, batch))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, batch))
	r.want(OK, AppendTransact(nil, x, 1, 2, &statepb.Transact{MustBeWanted: true, Posts: []*statepb.Post{post(1, batch)}}, batch))
}

func TestStoreNeverRefusesALink(t *testing.T) {
	r, _ := pickyRig(t, LevelUnwanted, true)
	first := AppendForward(nil, Forward{Store: 1, From: "rio", Last: Position{1, 3}, Batch: keyBatch(t, 1, "x", "a", "x")})
	r.want(OK, first)
	r.want(Stale, first)
	r.want(OK, AppendForward(nil, Forward{Store: 1, From: "oslo", Last: Position{1, 1}, Batch: keyBatch(t, 1, "x")}))
	for from, want := range map[string]uint64{"": 3, "rio": 2, "oslo": 1, "tokyo": 0} {
		if r.wantUnwanted(from, want); unwantedIn(r.restarted(), from) != want {
			t.Errorf("a restart changes the count of %q", from)
		}
	}
}

func TestUnwantedSourcesAreBounded(t *testing.T) {
	var x, loaded unwantedCounts
	for i := range MaxInlets + 10 {
		x.add(fmt.Sprint("store-", i), uint64(MaxInlets+10-i))
	}
	page, _ := x.AppendPage(nil, 0)
	if _, kept := x.find("store-0"); !kept || len(x.sources) != MaxInlets || loaded.LoadPage(0, page) != nil || !slices.Equal(loaded.sources, x.sources) {
		t.Errorf("%d sources, and %d after a load; the largest is kept: %v", len(x.sources), len(loaded.sources), kept)
	}
}

// BenchmarkLeftOver measures the search for the unwanted messages of a batch of 100 that ten durables share.
func BenchmarkLeftOver(b *testing.B) {
	m := New()
	for i := range 10 {
		d := new(durableState)
		for id := i; id < 100; id += 10 {
			d.scratch.add(id)
		}
		m.scratch.hits = append(m.scratch.hits, d)
	}
	for b.Loop() {
		m.leftOver(1, 100)
	}
}

// The result marks the dropped messages, also for a batch that comes again.
func TestResultMarksDroppedMessages(t *testing.T) {
	r, x := pickyRig(t, 0, false)
	command := AppendPublish(nil, 1, x, 1, 1, keyBatch(t, 1, "a", "x", "c1", "c1", "b", "x", "a", "a", "x"))
	for range 2 {
		if got := r.want(OK, command).Unwanted; got != "\x22\x01" {
			t.Errorf("the marks are %x", got)
		}
	}
}
