package salvage

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
)

// Batch describes a batch that Find has found.
type Batch struct {
	// Store is store-ID if no definition names the store, and loaded-N if the entries have only the end of a load.
	Store string
	// Guessed says that no entry names the store. Its name then comes from the view, or is a number.
	Guessed    bool
	Stamp      int64 // about the time of its entry, in nanoseconds since 1970
	Count, Len int
	// Blank has the positions of empty messages that only keep the places of others.
	Blank []int

	store    uint64 // 0 if it is unknown
	entry    int    // in the list that Find has got
	position int    // among the batches of the entry
}

// Found has the batches of some entries.
type Found struct {
	// Batches are in the order of their logs. The journal decides between logs, so a store that has moved stays in order.
	Batches []Batch
	Damaged int // entries

	entries []raftlog.Remnant
	read    int // 1 + the entry of carried
	carried []store.Carried
}

// identity is the same for a batch that a publisher has repeated, and for one that the journal has twice.
type identity struct{ store, session, sequence, sum uint64 }

// finder has what Find learns from earlier entries.
type finder struct {
	seen    map[identity]bool
	holders map[[2]uint64]bool  // the store and the index of each batch
	loads   map[uint64][]uint64 // the stores of each load
	names   map[uint64]string
}

// Find reads the entries once. Those of one log must follow each other. view may be nil.
// If a cluster is given, Find leaves out the orphans that the view knows to belong to another one.
func Find(entries []raftlog.Remnant, view *catalog.View, of uint64) (*Found, error) {
	found := &Found{entries: entries}
	f := finder{map[identity]bool{}, map[[2]uint64]bool{}, map[uint64][]uint64{}, map[uint64]string{}}
	for i, e := range entries {
		data, err := e.Read()
		if err != nil {
			return nil, err
		}
		if data == nil {
			found.Damaged++
		}
		stamp, commands, ok := cluster.ReadEntry(data)
		if !ok {
			continue
		}
		for position, c := range f.carriedBy(commands) {
			if b, ok := f.batch(e.Index, position, c); ok {
				b.Stamp, b.entry = stamp, i
				found.Batches = append(found.Batches, b)
			}
		}
	}
	named := found.Batches[:0]
	for _, b := range found.Batches {
		if home := f.name(&b, view); of == 0 || home == nil || home.ID == of || !entries[b.entry].Orphan {
			named = append(named, b)
		}
	}
	found.Batches = named
	found.sort()
	return found, nil
}

// sort merges the logs. An entry that the journal has moved was written before the next one of its log.
func (f *Found) sort() {
	written := make([]uint64, len(f.entries))
	for i, e := range slices.Backward(f.entries) {
		if written[i] = e.Written; i+1 < len(written) && f.entries[i+1].Generation == e.Generation {
			written[i] = min(e.Written, written[i+1])
		}
	}
	slices.SortStableFunc(f.Batches, func(a, b Batch) int { return cmp.Compare(written[a.entry], written[b.entry]) })
	for i := 1; i < len(f.Batches); i++ {
		f.Batches[i].Stamp = max(f.Batches[i].Stamp, f.Batches[i-1].Stamp) // a state file has no falling stamps
	}
}

// carriedBy returns the batches of some commands, and notes what they say about stores.
func (f *finder) carriedBy(commands [][]byte) []store.Carried {
	for _, c := range commands {
		for _, s := range store.StoresIn(c) {
			f.names[s.GetId()] = s.GetName()
		}
		if load, stores := store.TargetsIn(c); stores != nil {
			f.loads[load] = stores
		}
	}
	return carriedBy(commands)
}

func carriedBy(commands [][]byte) (all []store.Carried) {
	for _, c := range commands {
		all = append(all, store.CarriedBy(c)...)
	}
	return all
}

// batch describes a batch. It returns false for a repeat, and for one without messages.
func (f *finder) batch(index uint64, position int, c store.Carried) (Batch, bool) {
	parsed, err := message.ParseBatch(c.Batch)
	if err != nil {
		return Batch{}, false // every machine has refused it
	}
	b := Batch{Count: parsed.Count(), Len: len(c.Batch), store: c.Store, position: position}
	if c.Load != 0 {
		b.Store, b.store = fmt.Sprint("loaded-", c.Store), 0
		if stores := f.loads[c.Load]; c.Store < uint64(len(stores)) {
			b.store = stores[c.Store]
		}
	}
	which := identity{c.Store, c.Session, c.Sequence, parsed.Sum()}
	if c.Session == 0 {
		which.sequence = index<<24 + uint64(position)
	}
	repeat := f.seen[which] || c.Was != 0 && f.holders[[2]uint64{b.store, c.Was}]
	f.seen[which], f.holders[[2]uint64{b.store, index}] = true, true
	if !repeat && (c.Load != 0 || c.Was != 0) {
		b.Blank = blanks(parsed)
	}
	return b, !repeat && len(b.Blank) < b.Count
}

// blanks returns the positions of the messages that a compaction or a save has emptied.
func blanks(b message.Batch) (positions []int) {
	var m message.Message
	for i := range b.Count() {
		if b.Decode(i, &m) == nil && len(m.Fields)+len(m.Headers)+len(m.Key)+len(bytes.TrimLeft(m.Body, "\x00")) == 0 {
			positions = append(positions, i)
		}
	}
	return positions
}

// name names the store of a batch. It returns its cluster, if the view has one.
func (f *finder) name(b *Batch, view *catalog.View) (home *catalog.ClusterView) {
	name, defined := f.names[b.store]
	if view != nil {
		var s *catalog.StoreView
		if home, s = view.Store(b.store); s != nil && !defined {
			name = s.Name
		}
	}
	b.Store, b.Guessed = cmp.Or(name, b.Store, fmt.Sprint("store-", b.store)), !defined
	return home
}

// Bytes reads a batch again. They are valid until the next call.
func (f *Found) Bytes(b *Batch) ([]byte, error) {
	if f.read != 1+b.entry {
		data, err := f.entries[b.entry].Read()
		if err != nil {
			return nil, err
		}
		_, commands, _ := cluster.ReadEntry(data)
		f.read, f.carried = 1+b.entry, carriedBy(commands)
	}
	if b.position >= len(f.carried) {
		return nil, fmt.Errorf("entry %d is damaged now, too; try again", f.entries[b.entry].Index)
	}
	return f.carried[b.position].Batch, nil
}

// Messages yields the messages of a batch. It reuses the message.
func (f *Found) Messages(b *Batch, yield func(*message.Message) error) error {
	data, err := f.Bytes(b)
	if err != nil {
		return err
	}
	parsed, err := message.ParseBatch(data)
	if err != nil {
		return err
	}
	var m message.Message
	for i := range parsed.Count() {
		// No subscriber could read a message that does not decode.
		if _, blank := slices.BinarySearch(b.Blank, i); !blank && parsed.Decode(i, &m) == nil {
			if err := yield(&m); err != nil {
				return err
			}
		}
	}
	return nil
}
