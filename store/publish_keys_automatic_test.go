package store

import (
	"bytes"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/store/statefile"
)

// automatic is once with a key that was made at a time, in nanoseconds.
func automatic(n int, made int64, batches ...[]byte) []byte {
	t := underKey(n, 7, batches...)
	t.Key.MadeMs = uint64(made / 1e6)
	return AppendTransact(nil, 0, 0, 0, t, batches...)
}

// newAutomaticRig has a store without durables.
func newAutomaticRig(t *testing.T, level Level) *rig {
	r := newRig(t)
	r.now += int64(24 * time.Hour)
	r.want(OK, AppendCloseSession(nil, r.deploy(&statepb.Store{})))
	r.want(OK, AppendRaise(nil, level))
	return r
}

// crowd lets the newest page of a table count for all the room that is left. The count is not saved.
func crowd(k *publishKeys) {
	k.pages[len(k.pages)-1].count += MaxPublishKeys - k.count
	k.count = MaxPublishKeys
}

func TestEvictedKeyIsNeverStoredTwice(t *testing.T) {
	r, b, pages := newAutomaticRig(t, LevelAutomaticKeys), plainBatch(t, 1, 1), disk{}
	made := r.now
	first := r.want(OK, automatic(1, made+4e9, b)) // its client's clock is ahead
	r.want(OK, automatic(2, made, b))
	r.repeated(automatic(1, made+4e9, b), first)
	chosen, ahead := r.want(OK, once(3, 7, b)), r.want(OK, automatic(4, made+60e9, b))
	r.pass(6 * time.Second)
	crowd(&r.m.store(1).ext.automatic)
	later := r.now
	kept := r.want(OK, automatic(5, later, b))
	if v := (Store{r.m.store(1)}); v.PublishKeys() != 2 || v.AutomaticKeys() != 1 {
		t.Errorf("%d chosen and %d automatic keys", v.PublishKeys(), v.AutomaticKeys())
	}

	pages.save(t, r.m)
	restarted := &rig{t: t, m: pages.load(t, r.index), index: r.index, term: r.term, now: r.now}
	r.want(OK, AppendSuspend(nil, 0))
	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	loaded := newAutomaticRig(t, LevelAutomaticKeys)
	loaded.load(file.Bytes(), about)
	r.want(OK, AppendResume(nil))
	loaded.want(OK, AppendResume(nil))

	bare := underKey(2, 7)
	bare.Key.MadeMs, bare.Key.OnlyRepeat = uint64(made/1e6), true
	for _, r := range []*rig{r, restarted, loaded} {
		r.pass(9 * time.Minute)
		r.want(KeyForgotten, automatic(1, made+4e9, b))
		r.want(KeyForgotten, automatic(2, made, b))
		r.want(KeyForgotten, AppendTransact(nil, 0, 0, 0, bare)) // a refusal would say that it is not stored
		r.repeated(once(3, 7, b), chosen)
		r.repeated(automatic(4, made+60e9, b), ahead)
		r.repeated(automatic(5, later, b), kept)
		r.want(OK, automatic(6, later, b)) // the first attempt has never arrived
		r.pass(time.Minute)
		r.want(OK, automatic(7, made, b)) // the evicted keys would have expired by now
		r.pass(PublishKeyWindow + PublishKeySlack + time.Second)
		if n := (Store{r.m.store(1)}).AutomaticKeys(); n != 0 {
			t.Errorf("%d keys are left", n)
		}
	}
}

func TestAutomaticKeysNeedTheirLevel(t *testing.T) {
	r, b := newAutomaticRig(t, LevelPublishKeys), plainBatch(t, 1, 1)
	made := r.now
	first := r.want(OK, automatic(1, made, b))
	crowd(&r.m.store(1).ext.keys)
	r.want(StoreFull, automatic(2, made, b))
	r.want(OK, AppendRaise(nil, LevelAutomaticKeys))
	r.repeated(automatic(1, made, b), first)
	r.want(OK, automatic(2, made, b))
	r.want(StoreFull, once(3, 7, b))
}

// Clients make 5,000 publishes a second. The store refuses none, and keeps a chosen key for its whole window.
func TestAutomaticKeysNeverFillAStore(t *testing.T) {
	testtier.Long(t)
	r, b := newAutomaticRig(t, LevelAutomaticKeys), plainBatch(t, 1, 1)
	began, chosen := r.now, r.want(OK, once(-1, 7, b))
	entry, offsets, results := make([][]byte, 500), make([]uint32, 500), []Result(nil)
	for n := 0; time.Duration(r.now-began) < testtier.Size(205*time.Second, 15*time.Minute); {
		for i := range entry {
			entry[i], n = automatic(n, r.now, b), n+1
		}
		if r.now-began < PublishKeyWindow {
			entry[0] = once(-1, 7, b)
		}
		r.index, r.now = r.index+1, r.now+100e6
		var err error
		if results, err = r.m.Apply(r.index, r.term, r.now, entry, offsets, results[:0]); err != nil {
			t.Fatal(err)
		}
		for i, got := range results {
			if repeat := i == 0 && r.now-began <= PublishKeyWindow; got.Code != OK || repeat != (got.Posts == chosen.Posts) {
				t.Fatalf("after %v: %+v", time.Duration(r.now-began), got)
			}
		}
	}
	if k := &r.m.store(1).ext.automatic; k.count > MaxPublishKeys || k.count < MaxPublishKeys-keysPerPage || len(k.places) != k.count {
		t.Errorf("%d keys, with %d places", k.count, len(k.places))
	}
}
