package store

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"
)

// footprint returns the bytes of the chunks.
func (e *entries) footprint() (bytes int) {
	for _, c := range e.chunks {
		bytes += int(unsafe.Sizeof(c)+unsafe.Sizeof(*c)) + cap(c.records)
		if c.open != nil {
			bytes += int(unsafe.Sizeof(*c.open))
		}
	}
	return bytes
}

// entriesModel changes the entries of a machine, and keeps a plain list of their batches.
type entriesModel struct {
	m       Machine
	rng     *rand.Rand
	now     uint64
	batches []batch
	sizes   map[uint64]uint32 // of the entries that Dead has not yielded
}

// apply applies an entry that adds some batches, and changes others.
func (p *entriesModel) apply(adds, changes int, largest uint32) {
	var size uint32
	for range adds {
		b := batch{entry: p.now, count: 8, live: 1 + p.rng.Uint64N(8), offset: size, bytes: 1 + p.rng.Uint32N(largest)>>p.rng.IntN(8)}
		size += b.bytes + p.rng.Uint32N(100)
		p.sizes[p.now] = size
		p.batches = append(p.batches, b)
		p.m.entries.add(&b)
	}
	for range min(changes, len(p.batches)) {
		last := len(p.batches) - 1
		b := &p.batches[last-p.rng.IntN(last+1)>>(p.rng.IntN(2)*16)] // often the newest
		needed := b.needed()
		b.live = p.rng.Uint64N(2) * p.rng.Uint64N(9)
		p.m.entries.change(b, needed, p.now)
		if b.live == 0 {
			*b = p.batches[last]
			p.batches = p.batches[:last]
		}
	}
	p.m.entries.close(p.now, size)
}

func (p *entriesModel) reload() {
	p.rng.Shuffle(len(p.batches), func(i, j int) { p.batches[i], p.batches[j] = p.batches[j], p.batches[i] })
	p.m.entries = entries{}
	clear(p.sizes)
	for _, b := range p.batches {
		p.m.entries.load(&b)
		p.sizes[b.entry] = max(p.sizes[b.entry], b.offset+b.bytes)
	}
	p.m.entries.loaded()
}

func (p *entriesModel) compare(t *testing.T) {
	t.Helper()
	uses := map[uint64]entryUse{}
	for _, b := range p.batches {
		u := uses[b.entry]
		uses[b.entry] = entryUse{u.live + 1, u.needed + b.needed(), p.sizes[b.entry]}
	}
	var live, dead, gotLive, gotDead []uint64
	var pinned, needed uint64
	lo, hi := p.rng.Uint64N(p.now/2), p.now/2+p.rng.Uint64N(p.now)
	for _, index := range slices.Sorted(maps.Keys(p.sizes)) {
		u := uses[index]
		if got := p.m.entries.use(index); got != u {
			t.Fatalf("entry %d has %+v, want %+v", index, got, u)
		}
		pinned, needed = pinned+u.pinned(), needed+uint64(u.needed)
		if u.live == 0 {
			dead = append(dead, index)
			delete(p.sizes, index)
		} else if lo <= index && index < hi {
			live = append(live, index)
		}
	}
	p.m.Live(lo, hi, func(index uint64) { gotLive = append(gotLive, index) })
	p.m.Dead(func(index uint64) { gotDead = append(gotDead, index) })
	if !slices.Equal(gotLive, live) || !slices.Equal(gotDead, dead) {
		t.Fatalf("the entries differ: %d are live and %d dead, want %d and %d", len(gotLive), len(gotDead), len(live), len(dead))
	}
	if a, b := p.m.Pinned(); a != pinned || b != needed {
		t.Fatalf("%d bytes are pinned and %d needed, want %d and %d", a, b, pinned, needed)
	}
}

// A backlog grows beyond the open chunks, and drains in random order. The largest entries do not fit into records.
func TestEntriesAgreeWithModel(t *testing.T) {
	for seed := range uint64(12) {
		t.Log("seed", seed)
		p := &entriesModel{rng: rand.New(rand.NewPCG(seed, 7)), sizes: map[uint64]uint32{}}
		gap, largest := []uint64{1, 8, 150}[seed%3], []uint32{100, 5000, 1 << 20, 1 << 30}[seed%4]
		for round := 0; round < 8 || len(p.batches) > 0; round++ {
			for range 1000 {
				p.now += 1 + p.rng.Uint64N(gap)
				if round < 8 {
					p.apply(p.rng.IntN(4), p.rng.IntN(3), largest)
				} else {
					p.apply(0, 3, largest)
				}
			}
			p.compare(t)
			if p.rng.IntN(6) == 0 {
				p.reload()
			}
		}
		if n := len(p.m.entries.chunks); n > 0 {
			t.Fatalf("%d chunks are left", n)
		}
	}
}

// An entry takes few bytes, also after a load, and also if its neighbours die after their chunk was packed.
func TestEntriesAreSmall(t *testing.T) {
	const n = 4096 * chunkEntries
	at := func(index uint64) *batch { return &batch{entry: index, live: 1, count: 1, offset: 60, bytes: 200} }
	var applied, loaded entries
	for i := range uint64(n) {
		applied.add(at(i))
		loaded.load(at(i * 7 % n)) // as of seven stores
	}
	loaded.loaded()
	for name, e := range map[string]*entries{"applied": &applied, "loaded": &loaded} {
		if bytes := e.footprint(); bytes > n*9/2 {
			t.Errorf("%d %s entries take %d bytes", n, name, bytes)
		}
		for i := range uint64(n) {
			if i%chunkEntries != 0 {
				e.drop(at(i), n)
			}
		}
		if each := e.footprint() / len(e.chunks); each > 110 {
			t.Errorf("a lone %s entry takes %d bytes", name, each)
		}
	}
}
