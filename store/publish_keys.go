package store

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
)

// A transaction may have a publish key. A store remembers the key with the checksum and the answer, and
// gives that answer to a repeat from any session. The keys are in the order of their arrival. So only
// the newest page changes, and the oldest one expires as a whole.

const (
	// PublishKeyWindow is how long a store remembers a key at least, in nanoseconds of its time.
	PublishKeyWindow = 10 * 60e9
	// PublishKeySlack is how much longer it may remember one: a page takes keys for so long.
	PublishKeySlack = 5e9
	// MaxPublishKeys bounds the keys of a store. A transaction counts once for each of its batches, because
	// the store keeps an id for each. At the limit, the store refuses new keys. It keeps as many automatic keys again.
	MaxPublishKeys = 1_000_000
	// DigestLen is the length of the digest that stands for a key and its user.
	DigestLen = 16

	// keysPerPage fills a page. Each of its records then begins at an offset of offsetBits.
	keysPerPage = 256
	offsetBits  = 16
	// maxUnhashedKeyPages is maxUnhashed for these pages, which have 9 KiB.
	maxUnhashedKeyPages = 64
)

type digest [DigestLen]byte

// publishKeys has the publish keys of a store.
type publishKeys struct {
	pages  []*publishKeyPage // ascending, none empty
	places map[digest]uint64 // page<<offsetBits | offset of the newest record of each key; for look-ups only
	count  int               // as MaxPublishKeys counts
	peak   int               // the most entries that places has had
	track  durable.Tracker
}

// publishKeyPage has keys that expire together.
type publishKeyPage struct {
	number uint64
	until  int64 // the store's time
	count  int
	made   uint64 // the latest time in one of its keys
	data   []byte // the saved form: until, and then the records. It only grows
	mark   durable.Mark
}

// keyRecord is what a store remembers of a key. It is saved as the digest, the checksum in 8 bytes, the number
// of messages in the first batch, flags, the posts and, of an automatic key, its time.
type keyRecord struct {
	digest     digest
	checksum   uint64
	messages   uint32
	interested bool
	posts      Posts
	made       uint64 // 0 unless the store may evict it
}

func (r *keyRecord) appendTo(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(append(dst, r.digest[:]...), r.checksum)
	dst = putText(putInts(dst, uint64(r.messages), flags(r.interested, r.made != 0)), string(r.posts))
	if r.made != 0 {
		dst = putInts(dst, r.made)
	}
	return dst
}

func (d *decoder) keyRecord() (r keyRecord) {
	if len(d.b) < DigestLen+8 {
		d.failed, d.b = true, nil
		return r
	}
	r.digest, r.checksum, d.b = digest(d.b), binary.LittleEndian.Uint64(d.b[DigestLen:]), d.b[DigestLen+8:]
	r.messages = d.uint32()
	set := d.int(3)
	if r.interested, r.posts = set&1 != 0, Posts(d.text()); set&2 != 0 {
		r.made = d.uint64()
	}
	d.failed = d.failed || r.posts != noPosts && (r.posts == "" || len(r.posts)%8 != 0)
	return r
}

// weight returns how many keys a transaction with so many batches counts as.
func weight(batches int) int { return max(1, batches) }

// each yields the records of p with their places, and reports whether all of them decode.
func (p *publishKeyPage) each(yield func(r keyRecord, place uint64)) bool {
	d := decoder{b: p.data}
	for d.uint64(); len(d.b) > 0; {
		offset := uint64(len(p.data) - len(d.b))
		r := d.keyRecord()
		if d.failed || offset >= 1<<offsetBits {
			return false
		}
		yield(r, p.number<<offsetBits|offset)
	}
	return !d.failed
}

func (k *publishKeys) find(page uint64) (int, bool) {
	return slices.BinarySearchFunc(k.pages, page, func(p *publishKeyPage, page uint64) int { return cmp.Compare(p.number, page) })
}

// get returns the record of a key. An expired page may still be there, but its keys do not count.
func (k *publishKeys) get(key digest, now int64) (r keyRecord, ok bool) {
	place, ok := k.places[key]
	if !ok {
		return r, false
	}
	at, _ := k.find(place >> offsetBits)
	d := decoder{b: k.pages[at].data[place&(1<<offsetBits-1):]}
	return d.keyRecord(), now < k.pages[at].until
}

// add remembers a key from now on, and returns until when.
func (k *publishKeys) add(r keyRecord, now int64) (until int64) {
	var p *publishKeyPage
	var next uint64
	if n := len(k.pages); n > 0 {
		p, next = k.pages[n-1], k.pages[n-1].number+1
	}
	if p == nil || p.count >= keysPerPage || p.until <= now+PublishKeyWindow {
		p = &publishKeyPage{number: next, until: now + PublishKeyWindow + PublishKeySlack}
		p.data = putInts(nil, zigzag(p.until))
		k.pages = append(k.pages, p)
	}
	k.track.Touch(&p.mark, p.number)
	k.index(p, r, p.number<<offsetBits|uint64(len(p.data)))
	p.data = r.appendTo(p.data)
	return p.until
}

// index counts a record of p, and notes its place. A key that has expired and was used again may have two.
func (k *publishKeys) index(p *publishKeyPage, r keyRecord, place uint64) {
	if k.places == nil {
		k.places = map[digest]uint64{}
	}
	k.places[r.digest] = max(k.places[r.digest], place)
	n := weight(len(r.posts) / 8)
	p.count, k.count = p.count+n, k.count+n
	p.made, k.peak = max(p.made, r.made), max(k.peak, len(k.places))
}

// expire deletes the oldest page if its time has come, and returns how many keys it had.
func (k *publishKeys) expire(now int64) int {
	if len(k.pages) == 0 || now < k.pages[0].until {
		return 0
	}
	p := k.pages[0]
	p.each(func(r keyRecord, place uint64) {
		if k.places[r.digest] == place {
			delete(k.places, r.digest)
		}
	})
	k.track.Drop(&p.mark, p.number)
	k.pages[0], k.pages, k.count = nil, k.pages[1:], k.count-p.count
	if len(k.pages) == 0 {
		k.pages, k.places, k.peak = nil, nil, 0
	}
	k.shrink()
	return p.count
}

// shrink copies the places when three quarters of them are gone, because a map never shrinks.
func (k *publishKeys) shrink() {
	if len(k.places) >= k.peak/4 {
		return
	}
	smaller := make(map[digest]uint64, len(k.places))
	maps.Copy(smaller, k.places)
	k.places, k.peak = smaller, len(smaller)
}

// SharePage implements [durable.Sharer].
func (k *publishKeys) SharePage(page uint64) ([]byte, *durable.Mark) {
	at, ok := k.find(page)
	if !ok {
		return nil, nil
	}
	return slices.Clip(k.pages[at].data), &k.pages[at].mark
}

// AppendPage implements [extension].
func (k *publishKeys) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	data, mark := k.SharePage(page)
	return append(dst, data...), mark
}

// LoadPage implements [extension].
func (k *publishKeys) LoadPage(page uint64, value []byte) error {
	at, twice := k.find(page)
	if twice || page >= 1<<(63-offsetBits) {
		return errDecode
	}
	d := decoder{b: value}
	p := &publishKeyPage{number: page, until: unzigzag(d.uint64()), data: slices.Clone(value)}
	k.pages = slices.Insert(k.pages, at, p)
	k.track.Loaded(&p.mark, page)
	if !p.each(func(r keyRecord, place uint64) { k.index(p, r, place) }) || p.count == 0 {
		return errDecode
	}
	return nil
}

// Tracker implements [extension].
func (k *publishKeys) Tracker() *durable.Tracker { return &k.track }

// Pages implements [extension].
func (k *publishKeys) Pages(yield func(page uint64)) {
	for _, p := range k.pages {
		yield(p.number)
	}
}

// Move implements [extension].
func (k *publishKeys) Move() {
	k.track = durable.Tracker{}
	for _, p := range k.pages {
		p.mark = durable.Mark{}
		k.track.Touch(&p.mark, p.number)
	}
}

// keySum takes the place of the sum of a transaction that has a key. So its session recognises it also if the
// leader has translated it differently, or has left out all but the key.
func keySum(key *statepb.PublishKey) uint64 { return xxhash.Sum64(key.Digest) ^ key.Checksum }

// carryOutOnce is carryOut, unless t repeats a transaction with the same key.
func (m *Machine) carryOutOnce(t *transaction, index uint64, offset uint32) (Result, error) {
	if t.Key == nil || m.suspended {
		return m.carryOut(t, index, offset)
	}
	s := m.store(t.Key.Store)
	switch {
	case m.level < LevelPublishKeys:
		return m.tooLow(&commandKind{level: LevelPublishKeys, what: "a publish key"}), nil
	case len(t.Key.Digest) != DigestLen:
		return invalid(fmt.Sprintf("the digest of a publish key has %d bytes", len(t.Key.Digest))), nil
	case s == nil:
		return noStore(t.Key.Store), nil
	}
	if r, known := m.repeats(s, t.Key); known {
		return r, nil
	}
	if r, may := m.forgotten(s, t.Key); may {
		return r, nil
	}
	switch {
	case t.Key.OnlyRepeat:
		return Result{Code: Declined, Detail: "the leader has refused the transaction, and its publish key is new"}, nil
	case !m.evictable(t.Key) && !m.roomForKeys(s, weight(len(t.Posts))):
		return storeFull(OfPublishKeys, fmt.Sprintf("store %q has %d publish keys of the last 10 minutes, which is its limit; wait, or publish batches under one key",
			s.spec.name, MaxPublishKeys)), nil
	}
	r, err := m.carryOut(t, index, offset)
	if err != nil || r.Code != OK {
		return r, err
	}
	m.timed(s)
	m.noteKey(s, t)
	k, kind, record := &s.ext.keys, byte(pagePublishKeys), keyRecord{digest(t.Key.Digest), t.Key.Checksum, r.Count, r.Interested, r.Posts, 0}
	if m.evictable(t.Key) {
		m.evictKeys(s, weight(len(t.Posts)))
		k, kind, record.made = &s.ext.automatic, pageAutomaticKeys, t.Key.MadeMs
	}
	m.alarm(s, k.add(record, m.now(s)))
	if k.track.Unhashed() > maxUnhashedKeyPages {
		_, m.buf = k.track.Hash(kind, s.id, k, m.buf)
	}
	return r, nil
}

// repeats reports whether s knows a key, and returns the answer to its transaction.
func (m *Machine) repeats(s *storeState, key *statepb.PublishKey) (_ Result, known bool) {
	if s.ext == nil {
		return Result{}, false
	}
	first, known := s.ext.keys.get(digest(key.Digest), m.now(s))
	if !known {
		first, known = s.ext.automatic.get(digest(key.Digest), m.now(s))
	}
	switch {
	case !known:
		return Result{}, false
	case first.checksum != key.Checksum:
		why := fmt.Sprintf("store %q has this publish key with other content; repeat the same content, or use a new key", s.spec.name)
		return Result{Code: Conflict, KeyReused: true, Detail: why}, true
	}
	r := Result{Duplicate: true, Count: first.messages, Interested: first.interested, Posts: first.posts}
	if ids := first.posts.IDs(); len(ids) > 0 {
		r.First = ids[0]
	}
	return r, true
}

// roomForKeys reports whether s can take n more keys. It does not wait for an Advance to delete expired ones.
func (m *Machine) roomForKeys(s *storeState, n int) bool {
	for s.ext != nil && s.ext.keys.count+n > MaxPublishKeys {
		if s.ext.keys.expire(m.now(s)) == 0 {
			return false
		}
	}
	return true
}

// expireKeys deletes the expired publish keys of s, as far as the work allows. It sets the next alarm.
func (m *Machine) expireKeys(s *storeState, work *budget) {
	for _, k := range [...]*publishKeys{&s.ext.keys, &s.ext.automatic} {
		for len(k.pages) > 0 && work.left() && k.pages[0].until <= m.now(s) {
			work.spend(k.expire(m.now(s)))
		}
		if len(k.pages) > 0 {
			m.alarm(s, k.pages[0].until)
		}
	}
}

// PublishKeys returns how many publish keys the store has, as [MaxPublishKeys] counts them.
func (v Store) PublishKeys() int { return v.s.extensions().keys.count }
