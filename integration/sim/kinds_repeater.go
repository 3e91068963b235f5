package sim

import (
	"encoding/binary"
	"strings"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/store"
)

// repeater is a program that publishes results under publish keys. It restarts at any time, also while
// a transaction is on its way, and then repeats a recent one in a new session. So only the key keeps the result from
// being stored twice, and balance finds one that is.
type repeater struct {
	k       *kinds
	callers []*caller // its processes
	recent  []uint64  // the numbers of results, which are also their keys
}

func (x *repeater) open(k *kinds) {
	x.k, x.callers = k, []*caller{k.newCaller(), k.newCaller()}
}

func (x *repeater) act() {
	k, w := x.k, x.k.w
	c, n := x.callers[w.rng.IntN(len(x.callers))], w.serving()
	if !c.idle() || n == nil || k.forming() || !k.raised || n.svc.Level() < store.LevelPublishKeys || !w.fault(0.05) {
		return
	}
	if c.session != 0 && w.chance(0.3) {
		n.propose(store.AppendCloseSession(nil, c.session), func(store.Result, error) {})
		c.session = 0
	}
	if len(x.recent) == 0 || w.chance(0.4) {
		w.numbers++
		x.recent = append(x.recent[max(0, len(x.recent)-20):], w.numbers)
	}
	key := x.recent[len(x.recent)-1]
	if w.chance(0.3) {
		key = x.recent[w.rng.IntN(len(x.recent))]
	}
	number, salt := key, uint64(0)
	if w.chance(0.1) { // other content
		w.numbers++
		number = w.numbers
	}
	if w.opts.Mutant == KeyOfSession {
		salt = c.session
	}
	t := k.transaction()
	t.Key = &statepb.PublishKey{Store: resultStore, Digest: binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, key), salt), Checksum: number}
	if t.Key.OnlyRepeat = w.chance(0.1); !t.Key.OnlyRepeat {
		t.post(resultStore, 0, numbered(number))
	}
	if w.chance(0.2) {
		t.Conditions = []*statepb.Condition{{Store: resultStore, LastId: uint64(k.assigned[resultStore]) - uint64(w.rng.IntN(2))}}
	}
	c.call(t, func(store.Result, bool) {})
}

// keyBook has the publish keys of the ledger.
type keyBook struct {
	used  map[string]usedKey // by digest
	stamp int64              // of the last entry
	clock int64              // it runs at least as fast as the time of a store
}

type usedKey struct {
	checksum uint64
	posts    store.Posts
	at       int64 // by the clock
}

// advance notes the time of an entry. The time of a store advances by no more than the stamps do.
func (b *keyBook) advance(stamp int64, corrects bool) {
	if !corrects {
		b.clock += max(0, stamp-b.stamp)
	}
	b.stamp = stamp
}

// answeredByKey reports whether the publish key of a new transaction decides it, and compares that with the result.
func (k *kinds) answeredByKey(t *statepb.Transact, r store.Result) bool {
	if t.Key == nil {
		return false
	}
	w := k.w
	first, known := k.book.used[string(t.Key.Digest)]
	conflict := r.Code == store.Conflict && strings.Contains(r.Detail, "publish key")
	if known && k.book.clock-first.at >= store.PublishKeyWindow {
		known = r.Duplicate || conflict // the store may have forgotten it
	}
	right := false
	switch {
	case known && first.checksum == t.Key.Checksum:
		w.seen.hit(PublishKeyRepeated)
		right = r.Code == store.OK && r.Duplicate && r.Posts == first.posts
	case known:
		w.seen.hit(PublishKeyConflict)
		right = conflict
	case t.Key.OnlyRepeat:
		right = r.Code == store.Declined
	default:
		return false
	}
	if !right {
		w.judge.Failf("transaction %v has the result %+v; by the log its key is known: %v, as %+v", t, r, known, first)
	}
	return true
}

// useKey notes the key of a transaction that was carried out.
func (k *kinds) useKey(key *statepb.PublishKey, r store.Result) {
	if key == nil {
		return
	}
	if _, expired := k.book.used[string(key.Digest)]; expired {
		k.results[key.Checksum] = 1 // after the window, a repeat is stored again
	}
	k.book.used[string(key.Digest)] = usedKey{key.Checksum, r.Posts, k.book.clock}
}
