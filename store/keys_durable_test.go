package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

func keyedDurable(id uint64, name string, kind durable.Kind) *statepb.Durable {
	return &statepb.Durable{Id: id, Name: name, Kind: uint32(kind)}
}

// keyBatch returns a batch with one message for each key.
func keyBatch(t testing.TB, body int, keys ...string) []byte {
	t.Helper()
	var b message.Builder
	for _, k := range keys {
		m := &message.Message{Key: k, Body: fmt.Append(nil, body)}
		m.SetString("first", k[:min(len(k), 1)])
		if err := b.Add(m); err != nil {
			t.Fatal(err)
		}
	}
	return b.AppendTo(nil, message.Options{})
}

// keyPlayer compares a map durable, which is loaded from pages now and then, with a plain map.
type keyPlayer struct {
	*rig
	rnd     *rand.Rand
	other   *Machine
	pages   disk
	session uint64
	number  uint64
	truth   map[string]message.ID
	updates map[string]uint64
	deleted map[string]message.ID
	bodies  map[uint64][]byte
}

func (p *keyPlayer) put(keys ...string) {
	b := keyBatch(p.t, int(p.number), keys...)
	p.number++
	c := AppendTransact(nil, p.session, 1, p.number, &statepb.Transact{Posts: []*statepb.Post{post(1, b)}}, b)
	first := p.both(c).First
	p.bodies[p.index] = append(make([]byte, 100), c...)
	for i, k := range keys {
		p.truth[k] = first + message.ID(i)
		p.updates[k]++
		delete(p.deleted, k)
	}
}

// both applies a command to both machines.
func (p *keyPlayer) both(c []byte) Result {
	p.t.Helper()
	r := p.want(OK, c)
	out, err := p.other.Apply(p.index, p.term, p.now, [][]byte{c}, []uint32{100}, nil)
	if err != nil || out[0] != r {
		p.t.Fatalf("%+v and %+v, %v", r, out, err)
	}
	return r
}

func (p *keyPlayer) remove(keys ...string) {
	p.number++
	next := p.m.stores[0].last()
	r := p.both(AppendTransact(nil, p.session, 1, p.number, &statepb.Transact{Removes: []*statepb.RemoveKeys{{Durable: 10, Keys: keys}}}))
	had := uint32(0)
	for _, k := range keys {
		if p.truth[k] != 0 {
			had++
			next++
			p.bury(k, next)
		}
	}
	if r.Removed != had {
		p.t.Fatalf("%d keys removed, want %d", r.Removed, had)
	}
}

func (p *keyPlayer) bury(k string, at message.ID) {
	delete(p.truth, k)
	p.deleted[k] = at
	p.updates[k]++
}

// settle removes messages by their ids, as an expiry does.
func (p *keyPlayer) settle(first, last message.ID) {
	var gone []string
	for k, id := range p.truth {
		if id >= first && id <= last {
			gone = append(gone, k)
		}
	}
	slices.SortFunc(gone, func(a, b string) int { return int(p.truth[a]) - int(p.truth[b]) })
	next := p.m.stores[0].last()
	p.both(AppendSettle(nil, 10, []Range{{first, last}}))
	for _, k := range gone {
		next++
		p.bury(k, next)
	}
}

func (p *keyPlayer) compare() {
	p.t.Helper()
	d := p.durable(10)
	if int(d.Pending().Len()) != len(p.truth) {
		p.t.Fatalf("%d keys are pending, want %d", d.Pending().Len(), len(p.truth))
	}
	if !d.d.agreesOnKeys() {
		p.t.Fatal("the table is not sound")
	}
	for k, id := range p.truth {
		v, ok := d.Value([]byte(k))
		if !ok || v.ID != id || v.Updates != p.updates[k] || id < v.Batch.First || id > v.Batch.Last() {
			p.t.Fatalf("key %s: %+v, %v, want %v after %d updates", k, v, ok, id, p.updates[k])
		}
	}
	var want []string
	for k := range p.truth {
		if strings.HasPrefix(k, "1") {
			want = append(want, k)
		}
	}
	slices.Sort(want)
	var have []string
	for _, v := range d.Values(nil, "1", "", 1e6) {
		have = append(have, v.Key)
	}
	if !slices.Equal(want, have) {
		p.t.Fatalf("keys with 1: %v, want %v", have, want)
	}
	// A subscriber gets every change since some id once, in order.
	since := message.ID(p.rnd.Uint64N(uint64(p.m.stores[0].last()) + 1))
	last, changes := since, 0
	for _, c := range d.Changes(nil, since, 0, 1e6) {
		if c.ID <= last || !c.Deleted && p.truth[c.Key] != c.ID || c.Deleted && p.deleted[c.Key] != c.ID {
			p.t.Fatalf("change %+v after %v", c, last)
		}
		last = c.ID
		changes++
	}
	for _, list := range []map[string]message.ID{p.truth, p.deleted} {
		for _, id := range list {
			if id > since {
				changes--
			}
		}
	}
	if changes != 0 {
		p.t.Fatalf("%d changes too many since %v", changes, since)
	}
}

func newKeyPlayer(t *testing.T, seed uint64) *keyPlayer {
	p := &keyPlayer{
		rig: newRig(t), rnd: rand.New(rand.NewPCG(seed, 5)), other: New(), pages: disk{}, session: 1,
		truth: map[string]message.ID{}, updates: map[string]uint64{}, deleted: map[string]message.ID{}, bodies: map[uint64][]byte{},
	}
	s := &statepb.Store{Id: 1, Name: "flights", Durables: []*statepb.Durable{keyedDurable(10, "table", durable.KindMap)}}
	p.both(AppendDefine(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{s}}, &statepb.RuleSet{}))
	p.session = p.both(AppendOpenSession(nil, 1, 0, 0)).Session
	return p
}

func (p *keyPlayer) keys() (keys []string) {
	for range 1 + p.rnd.IntN(1+p.rnd.IntN(60)) {
		keys = append(keys, fmt.Sprint(p.rnd.IntN(500)))
	}
	return keys
}

func TestKeysModel(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p := newKeyPlayer(t, seed)
			for range 150 {
				switch p.rnd.IntN(8) {
				case 0, 1, 2, 3, 4:
					p.put(p.keys()...)
				case 5, 6:
					keys := p.keys()
					slices.Sort(keys)
					p.remove(slices.Compact(keys)...)
				case 7:
					first := message.ID(1 + p.rnd.Uint64N(uint64(p.m.stores[0].last())+1))
					p.settle(first, first+message.ID(p.rnd.IntN(100)))
				}
				p.compare()
				if p.rnd.IntN(5) == 0 {
					p.pages.save(t, p.other)
					p.other.Dead(func(uint64) {})
					p.other = p.pages.load(t, p.index)
				}
				if p.m.Hash() != p.other.Hash() {
					t.Fatal("the machine that was loaded from pages has another hash")
				}
			}
			p.restore()
		})
	}
}

// restore saves the state to a file, and compares what another cluster loads from it.
func (p *keyPlayer) restore() {
	var file bytes.Buffer
	about, _, err := p.m.Save(&file, statefile.Manifest{}, func(entry uint64) ([]byte, error) { return p.bodies[entry], nil })
	if err != nil {
		p.t.Fatal(err)
	}
	to := newKeyPlayer(p.t.(*testing.T), 0)
	to.want(OK, AppendCloseSession(nil, to.session))
	to.load(file.Bytes(), about)
	to.want(OK, AppendResume(nil))
	to.truth, to.updates, to.deleted = p.truth, p.updates, p.deleted
	to.compare()
}

// Deletions are forgotten some day. Then the durable says so.
func TestDeletionsAreForgotten(t *testing.T) {
	p := newKeyPlayer(t, 1)
	keys := make([]string, 4000)
	for i := range keys {
		keys[i] = fmt.Sprint("k", i)
	}
	for range 3 {
		p.put(keys...)
		p.remove(keys...)
	}
	if d := p.durable(10); d.Forgotten() != 0 || len(d.Changes(nil, 0, 0, 1e6)) != len(keys) {
		t.Fatalf("%d deletions after %v", len(d.Changes(nil, 0, 0, 1e6)), d.Forgotten())
	}
	for i := range keys {
		keys[i] = fmt.Sprint("l", i)
	}
	p.put(keys...)
	p.remove(keys...)
	for i := range keys {
		keys[i] = fmt.Sprint("m", i)
	}
	p.put(keys...)
	p.remove(keys...)
	d := p.durable(10)
	if got := d.Changes(nil, 0, 0, 1e6); len(got) != maxDeletions || d.Forgotten() != got[0].ID-1 {
		t.Fatalf("%d deletions after %v", len(got), d.Forgotten())
	}
	p.pages.save(t, p.m)
	if m := p.pages.load(t, p.index); m.Hash() != p.m.Hash() {
		t.Fatal("the hash differs after a restart")
	}
}

func TestConditionsOnKeys(t *testing.T) {
	r := newRig(t)
	s := &statepb.Store{Id: 1, Name: "s", MessageLimit: 1, Durables: []*statepb.Durable{keyedDurable(10, "map", durable.KindMap), standard(11, "log")}}
	r.want(OK, AppendDefine(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{s}}, &statepb.RuleSet{}))
	r.want(OK, AppendSettle(nil, 11, []Range{{1, 1}}))
	b := keyBatch(t, 1, "a")
	put := func(code Code, revision message.ID) Result {
		t.Helper()
		return r.want(code, AppendTransact(nil, 0, 0, 0, &statepb.Transact{
			Posts: []*statepb.Post{post(1, b)}, Conditions: []*statepb.Condition{{Durable: 10, Key: "a", Revision: uint64(revision)}},
		}, b))
	}
	first := put(OK, 0)
	if got := put(Conflict, 0); got.First != first.First {
		t.Fatalf("%+v", got)
	}
	// The store has room for the newer message only because the older one leaves it.
	put(StoreFull, first.First)
	r.want(OK, AppendSettle(nil, 11, []Range{{1, 9}}))
	second := put(OK, first.First)
	put(Conflict, first.First)
	if d := r.durable(10); d.Dropped(Superseded) != 1 || d.Pending().Len() != 1 {
		t.Fatalf("%v", d.Pending())
	}
	c := keyBatch(t, 1, "b")
	r.want(OK, AppendSettle(nil, 11, []Range{{1, 9}}))
	r.want(StoreFull, AppendTransact(nil, 0, 0, 0, &statepb.Transact{Posts: []*statepb.Post{post(1, c)}}, c))
	// A key can be deleted while the store is full.
	remove := &statepb.Transact{Removes: []*statepb.RemoveKeys{{Durable: 10, Keys: []string{"a", "b"}}}}
	if got := r.want(OK, AppendTransact(nil, 0, 0, 0, remove)); got.Removed != 1 {
		t.Fatalf("%+v", got)
	}
	put(Conflict, second.First)
	remove.Removes[0].Durable = 11
	r.want(KindMismatch, AppendTransact(nil, 0, 0, 0, remove))
}

// The key may be a field of any scalar type, and a matcher chooses the messages.
func TestKeysFromFields(t *testing.T) {
	r := newRig(t)
	d := keyedDurable(10, "seats", durable.KindLastValue)
	d.Matcher = `{"open":1}`
	x := r.define(&statepb.Store{}, &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 10, Key: "flight"}}}, d)
	var b message.Builder
	for _, m := range []*message.Message{
		new(message.Message).SetInt("flight", 7).SetInt("open", 1),
		new(message.Message).SetString("flight", "7").SetInt("open", 1),
		new(message.Message).SetInt("flight", 8).SetInt("open", 0),
		new(message.Message).SetInt("open", 1),
		new(message.Message).SetBool("flight", true).SetInt("open", 1),
	} {
		if err := b.Add(m); err != nil {
			t.Fatal(err)
		}
	}
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, b.AppendTo(nil, message.Options{})))
	var got []string
	for _, v := range r.durable(10).Changes(nil, 0, 0, 9) {
		got = append(got, fmt.Sprintf("%s=%v/%d", v.Key, v.ID, v.Updates))
	}
	if want := []string{"7=2/2", "true=5/1"}; !slices.Equal(got, want) {
		t.Fatalf("%v, want %v", got, want)
	}
	r.want(Invalid, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "m", Kind: 4}))
	made := r.want(OK, AppendCreateDurableFrom(nil, &statepb.CreateDurable{Store: 1, Name: "m", Kind: 4}, nil))
	if r.durable(made.Durable).Kind() != durable.KindMap {
		t.Fatal("the durable is not a map")
	}
}

// BenchmarkKeys sets 100 of 100,000 keys at a time.
func BenchmarkKeys(b *testing.B) {
	m := New()
	s := &statepb.Store{Id: 1, Name: "flights", Durables: []*statepb.Durable{keyedDurable(10, "table", durable.KindMap)}}
	index := uint64(0)
	apply := func(c []byte) {
		index++
		r, err := m.Apply(index, 1, int64(index), [][]byte{c}, []uint32{100}, nil)
		if err != nil || r[0].Code != OK {
			b.Fatal(r, err)
		}
		m.Dead(func(uint64) {})
	}
	apply(AppendDefine(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{s}}, &statepb.RuleSet{}))
	rnd := rand.New(rand.NewPCG(1, 2))
	commands := make([][]byte, 10_000)
	for i := range commands {
		keys := make([]string, 100)
		for k := range keys {
			keys[k] = fmt.Sprintf("key-%06d", rnd.IntN(100_000))
		}
		batch := keyBatch(b, 100, keys...)
		commands[i] = AppendTransact(nil, 0, 0, 0, &statepb.Transact{Posts: []*statepb.Post{post(1, batch)}}, batch)
	}
	for _, c := range commands {
		apply(c)
	}
	b.ResetTimer()
	for i := range b.N {
		apply(commands[i%len(commands)])
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/100, "ns/key")
	// A batch stays in the log as long as one of its messages is the newest of its key.
	kept, newest := 0.0, 0.0
	m.stores[0].index.each(func(t *batch) {
		kept += float64(t.bytes)
		newest += float64(t.bytes) / float64(t.count) * float64(t.live)
	})
	b.ReportMetric(kept/newest, "log/newest")
}
