package store

import (
	"bytes"
	"encoding/binary"
	"runtime"
	"slices"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

func digestNumbered(n int) (d digest) {
	binary.LittleEndian.PutUint64(d[:], uint64(n))
	return d
}

// underKey returns a transaction that posts batches to store 1 under the key n.
func underKey(n int, checksum uint64, batches ...[]byte) *statepb.Transact {
	d := digestNumbered(n)
	t := &statepb.Transact{Key: &statepb.PublishKey{Store: 1, Digest: d[:], Checksum: checksum}}
	for _, b := range batches {
		t.Posts = append(t.Posts, post(1, b))
	}
	return t
}

// once returns such a transaction as a command without a session.
func once(n int, checksum uint64, batches ...[]byte) []byte {
	return AppendTransact(nil, 0, 0, 0, underKey(n, checksum, batches...), batches...)
}

func newKeyRig(t *testing.T, s *statepb.Store) (r *rig, session uint64) {
	r = newRig(t)
	session = r.deploy(s, standard(10, "audit"))
	r.want(OK, AppendRaise(nil, LevelPublishKeys))
	return r, session
}

// repeated applies a command that must get the answer first, and store nothing.
func (r *rig) repeated(command []byte, first Result) {
	r.t.Helper()
	last := r.m.store(1).last()
	got := r.want(OK, command)
	if !got.Duplicate || got.Posts != first.Posts || got.First != first.First || got.Count != first.Count || got.Interested != first.Interested || r.m.store(1).last() != last {
		r.t.Fatalf("the repeat of %+v is answered %+v", first, got)
	}
}

func TestPublishKeyNeedsItsLevel(t *testing.T) {
	r := newRig(t)
	r.deploy(&statepb.Store{}, standard(10, "audit"))
	b := plainBatch(t, 1, 2)
	r.want(Invalid, once(1, 7, b))
	if s := r.m.store(1); s.last() != 0 || s.ext != nil {
		t.Errorf("below the level, the store has %v and the extensions %v", s.last(), s.ext)
	}
	r.want(OK, AppendRaise(nil, LevelPublishKeys))
	short, elsewhere := underKey(1, 7), underKey(1, 7)
	short.Key.Digest, elsewhere.Key.Store = []byte{1}, 9
	r.want(Invalid, AppendTransact(nil, 0, 0, 0, short))
	r.want(NoSuchStore, AppendTransact(nil, 0, 0, 0, elsewhere))
	r.want(OK, once(1, 7, b))
	r.want(OK, AppendSeal(nil, 1, 2))
	r.want(Sealed, once(2, 7))
}

// A repeat gets the first answer, whatever would refuse it now. A refusal leaves no key.
func TestRepeatGetsTheFirstAnswer(t *testing.T) {
	r, x := newKeyRig(t, &statepb.Store{MessageLimit: 3})
	two, one := plainBatch(t, 1, 2), plainBatch(t, 2, 1)
	tx := underKey(1, 7, two, one)
	tx.Conditions = []*statepb.Condition{{Store: 1, LastId: 9}}
	r.want(Conflict, AppendTransact(nil, x, 1, 1, tx, two, one))
	tx.Conditions[0].LastId = 0
	first := r.want(OK, AppendTransact(nil, x, 1, 2, tx, two, one))
	if first.Duplicate || !slices.Equal(first.Posts.IDs(), []message.ID{1, 3}) {
		t.Fatalf("%+v", first)
	}
	r.repeated(AppendTransact(nil, x, 1, 3, tx, two, one), first) // the condition fails, and the store is full
	r.want(Conflict, once(1, 8, one))
	r.want(StoreFull, once(2, 7, one))

	// The leader sends only the key if it would refuse the transaction. The session recognises that form, too.
	bare := underKey(1, 7)
	bare.Key.OnlyRepeat = true
	r.repeated(AppendTransact(nil, x, 1, 2, bare), first)
	r.repeated(AppendTransact(nil, x, 1, 4, bare), first)
	r.want(SequenceReused, AppendTransact(nil, x, 1, 4, underKey(1, 8)))
	bare.Key.Digest[0]++
	if got := r.want(Declined, AppendTransact(nil, x, 1, 5, bare)); got.Last != 5 {
		t.Errorf("a declined transaction does not take its sequence: %+v", got)
	}

	r.want(OK, AppendPurge(nil, &statepb.Purge{Store: 1}))
	r.repeated(once(1, 7), first)
	if got := r.want(OK, once(2, 8, one)); got.Duplicate {
		t.Errorf("a refusal has left its key: %+v", got)
	}
	r.repeated(once(3, 7), r.want(OK, once(3, 7))) // without messages
	r.want(OK, AppendAccess(nil, &statepb.Access{Revision: 1, Time: 5, ReadOnly: []*statepb.ReadOnlyStore{{Store: 1, Why: "closed"}}}))
	r.repeated(once(1, 7, two, one), first)
	r.want(OK, AppendSuspend(nil, 0))
	r.want(Suspended, once(1, 7, two, one))
}

// A key stays for its window and little longer. The time continues after a restart and a load, and stands
// while the cluster is suspended.
func TestPublishKeysExpire(t *testing.T) {
	r, _ := newKeyRig(t, &statepb.Store{})
	b, pages := plainBatch(t, 1, 1), disk{}
	r.want(OK, once(1, 7, b))
	r.pass(PublishKeySlack - 100*time.Millisecond)
	last := r.want(OK, once(2, 7, b)) // of its page
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 2}}))
	r.pass(4 * time.Minute)
	pages.save(t, r.m)
	r.m = pages.load(t, r.index)
	r.term++
	r.repeated(once(2, 7, b), last)
	r.pass(4 * time.Minute)
	r.want(OK, AppendSuspend(nil, 0))
	r.pass(time.Hour)
	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, nil)
	if err != nil {
		t.Fatal(err)
	}

	to, x := newKeyRig(t, &statepb.Store{})
	to.want(OK, AppendCloseSession(nil, x))
	to.now = r.now + int64(24*time.Hour)
	to.load(file.Bytes(), about)
	for _, r := range []*rig{r, to} {
		r.want(OK, AppendResume(nil))
		r.pass(2*time.Minute - 100*time.Millisecond)
		r.repeated(once(2, 7, b), last)
		r.pass(time.Second)
		if k := &r.m.store(1).ext.keys; k.count != 0 || k.places != nil || k.pages != nil {
			t.Errorf("%d keys are left", k.count)
		}
		if _, due := r.m.Due(); due {
			t.Error("the leader continues to wake up")
		}
		r.want(OK, once(2, 8, b))
	}
	if pages.save(t, r.m); pages.hash() != r.m.Hash() {
		t.Error("the checkpoint has another state")
	}
}

// A key may be used again before an Advance has deleted its first record.
func TestPublishKeyIsUsedAgain(t *testing.T) {
	r, _ := newKeyRig(t, &statepb.Store{})
	b, pages := plainBatch(t, 1, 1), disk{}
	r.want(OK, once(1, 7, b))
	r.tickFor(PublishKeyWindow + PublishKeySlack)
	second := r.want(OK, once(1, 8, b))
	pages.save(t, r.m)
	for range 8 { // pages come in any order
		loaded := &rig{t: t, m: pages.load(t, r.index), index: r.index, term: r.term, now: r.now}
		loaded.repeated(once(1, 8, b), second)
		loaded.want(OK, AppendAdvance(nil, nil))
		loaded.repeated(once(1, 8, b), second)
		if n := (Store{loaded.m.store(1)}).PublishKeys(); n != 1 {
			t.Fatalf("%d keys", n)
		}
	}
}

// tickFor lets time pass without an Advance.
func (r *rig) tickFor(d time.Duration) {
	for ; d > 0; d -= maxGap / 2 {
		r.now += int64(min(d, maxGap/2))
		r.unchecked(AppendTick(nil, nil))
	}
}

// At the limit a store refuses new keys, and forgets none. No step looks at more than a small part of them.
func TestMillionPublishKeys(t *testing.T) {
	r, _ := newKeyRig(t, &statepb.Store{})
	b := plainBatch(t, 1, 1)
	first := r.unchecked(once(0, 7, b))
	s, commands := r.m.store(1), (maxUnhashedKeyPages+2)*keysPerPage
	k := &s.ext.keys
	entry := make([][]byte, commands)
	for i := range entry {
		entry[i] = once(1+i, 7)
	}
	r.index++
	if _, err := r.m.Apply(r.index, r.term, r.now, entry, make([]uint32, commands), nil); err != nil || k.track.Unhashed() > maxUnhashedKeyPages {
		t.Fatalf("%d pages wait for their hash: %v", k.track.Unhashed(), err)
	}
	for n := k.count; n < MaxPublishKeys-1; n++ {
		k.add(keyRecord{digest: digestNumbered(n), posts: first.Posts}, r.m.now(s))
	}
	r.m.Changed(func(key, value []byte) {
		if key[0] == pagePublishKeys && (len(value) > 10<<10 || &value[0] != &k.pages[binary.BigEndian.Uint64(key[9:])].data[0]) {
			t.Fatalf("page %x has %d bytes, or is a copy", key, len(value))
		}
	})
	r.want(StoreFull, once(-1, 7, b, b))
	r.want(OK, once(-1, 7, b))
	if written, _ := r.changedPages(pagePublishKeys); written != 1 {
		t.Errorf("one more key changes %d pages", written)
	}
	r.tickFor(PublishKeyWindow - time.Second)
	r.want(StoreFull, once(-2, 7, b))
	r.want(OK, AppendPublish(nil, 1, 0, 0, 0, b))
	r.repeated(once(0, 7, b), first)

	r.tickFor(PublishKeySlack + time.Second)
	r.want(OK, once(-2, 7, b))
	if gone := MaxPublishKeys + 1 - k.count; gone != keysPerPage {
		t.Errorf("room for one key has cost %d", gone)
	}
	for k.count > 1 {
		before := k.count
		r.unchecked(AppendAdvance(nil, nil))
		if wait, _ := r.m.Due(); before == k.count || before-k.count > expireWork+keysPerPage || k.count > 1 && wait > alarmStep {
			t.Fatalf("an Advance deletes %d of %d keys, and the next one is due in %d ns", before-k.count, before, wait)
		}
	}
	if len(k.places) != 1 {
		t.Errorf("%d keys have a place", len(k.places))
	}
}

func TestDamagedPageOfPublishKeys(t *testing.T) {
	var k publishKeys
	k.add(keyRecord{posts: Posts("").with(1)}, 0)
	page := k.pages[0].data
	for n := range len(page) + 1 {
		if err := new(publishKeys).LoadPage(0, page[:n]); (err == nil) != (n == len(page)) {
			t.Errorf("%d of %d bytes: %v", n, len(page), err)
		}
	}
	if k.LoadPage(0, page) == nil || k.LoadPage(1<<60, page) == nil {
		t.Error("a page is loaded twice, or with a number that no store reaches")
	}
}

// BenchmarkMillionPublishKeys measures the memory of a million keys, and the turns that could grow with them.
func BenchmarkMillionPublishKeys(b *testing.B) {
	for range b.N {
		r := newRig(b)
		r.deploy(&statepb.Store{})
		r.want(OK, AppendRaise(nil, LevelPublishKeys))
		longest := map[string]time.Duration{}
		timed := func(name string, f func()) {
			began := time.Now()
			f()
			longest[name] = max(longest[name], time.Since(began))
		}
		heap := func() float64 {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			return float64(m.HeapAlloc)
		}
		batch, pages, before := plainBatch(b, 1, 1), disk{}, heap()
		for n := range MaxPublishKeys {
			r.now -= 1e6 - 1e4
			r.unchecked(once(n, 7, batch))
		}
		b.ReportMetric((heap()-before)/MaxPublishKeys, "B/key")
		timed("checkpoint", func() { r.m.Changed(func(key, value []byte) { pages[string(key)] = value }) })
		timed("load", func() { r.m = pages.load(b, r.index) })
		timed("hash", func() { r.m.Hash() })
		r.tickFor(PublishKeyWindow + PublishKeySlack)
		for r.m.store(1).ext.keys.count > 0 {
			timed("advance", func() { r.unchecked(AppendAdvance(nil, nil)) })
		}
		for name, d := range longest {
			b.ReportMetric(d.Seconds()*1e3, "ms/"+name)
		}
	}
}
