// Package salvage finds the messages in the journal of a log engine whose other files are damaged.
//
// It has no state of a cluster. So it cannot tell which messages were refused, acknowledged or deleted, and knows no ids.
package salvage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// Message is a message of a journal.
type Message struct {
	// Store is store-ID if no definition names the store, and loaded-N if the journal has only the end of a load.
	Store string
	Stamp int64 // of its entry, in nanoseconds since 1970
	message.Message
}

// Messages yields each message in the directory of an engine once, in the order of the log. It reuses the message.
// The names of the stores come from the view of the realm beside the directory.
// It returns the number of damaged records that it has noticed.
func Messages(dir string, yield func(*Message) error) (damaged int, err error) {
	f := newFinder(yield)
	if data, err := os.ReadFile(filepath.Join(dir, "..", catalog.ViewFile)); err == nil {
		f.view, _ = catalog.DecodeView(data) // without one, the stores have numbers
	}
	return raftlog.Salvage(dir, f.entry)
}

// identity is the same for a batch that a publisher has repeated, and for one that the journal has twice.
type identity struct{ store, session, sequence, sum uint64 }

type finder struct {
	view    *catalog.View
	yield   func(*Message) error
	seen    map[identity]bool
	entries map[[2]uint64]bool  // the stores and indexes of the batches that were found
	loaded  map[uint64][]string // the stores of each load
	out     Message
}

func newFinder(yield func(*Message) error) *finder {
	return &finder{yield: yield, seen: map[identity]bool{}, entries: map[[2]uint64]bool{}, loaded: map[uint64][]string{}}
}

func (f *finder) entry(index uint64, data []byte) error {
	stamp, commands, ok := cluster.ReadEntry(data)
	if !ok {
		return nil
	}
	return f.commands(index, stamp, commands)
}

func (f *finder) commands(index uint64, stamp int64, commands [][]byte) error {
	position := index << 24 // stands for the sequence of a batch without a session
	for _, c := range commands {
		f.out.Stamp = stamp
		for _, x := range store.BatchesOf(c) {
			if position++; x.Session == 0 {
				x.Sequence = position
			}
			f.entries[[2]uint64{x.Store, index}] = true
			if err := f.batch(f.name(x.Store), identity{store: x.Store, session: x.Session, sequence: x.Sequence}, x.Batch, false); err != nil {
				return err
			}
		}
		for _, x := range store.RewrittenIn(c) {
			position++
			f.entries[[2]uint64{x.Store, index}] = true
			if f.entries[[2]uint64{x.Store, x.Entry}] {
				continue
			}
			if err := f.batch(f.name(x.Store), identity{store: x.Store, sequence: position}, x.Batch, true); err != nil {
				return err
			}
		}
		if err := f.part(index, c); err != nil {
			return err
		}
	}
	return nil
}

// part yields the messages of a command that loads a part of a state.
func (f *finder) part(index uint64, command []byte) error {
	load, number, records := store.LoadedIn(command)
	part := identity{session: load, sequence: number}
	if records == nil {
		return nil
	}
	repeated := f.seen[part]
	f.seen[part] = true
	for r, err := records.Next(); err == nil; r, err = records.Next() { // every machine has refused a part with another error than io.EOF
		switch r := r.(type) {
		case *statefile.Store:
			if !repeated {
				f.loaded[load] = append(f.loaded[load], r.Name)
			}
		case *statefile.Batch:
			name := fmt.Sprint("loaded-", r.Store)
			if names := f.loaded[load]; int(r.Store) < len(names) {
				name = names[r.Store]
			}
			if f.view != nil {
				if _, s := f.view.StoreNamed(name); s != nil {
					f.entries[[2]uint64{s.ID, index}] = true
				}
			}
			f.out.Stamp = r.Stamp
			if err := f.batch(name, identity{store: uint64(r.Store), session: load, sequence: uint64(r.First)}, r.Bytes, true); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *finder) name(id uint64) string {
	if f.view != nil {
		if _, s := f.view.Store(id); s != nil {
			return s.Name
		}
	}
	return fmt.Sprint("store-", id)
}

// batch yields the messages of a batch, unless it was found before. In a hollow one, empty messages only keep the places of others.
func (f *finder) batch(store string, which identity, data []byte, hollow bool) error {
	b, err := message.ParseBatch(data)
	if err != nil {
		return nil // every machine has refused it
	}
	if which.sum = b.Sum(); f.seen[which] {
		return nil
	}
	f.seen[which] = true
	m := &f.out
	for i := range b.Count() {
		if b.Decode(i, &m.Message) != nil {
			continue // no subscriber could read it
		}
		if hollow && len(m.Fields)+len(m.Headers)+len(m.Key)+len(bytes.TrimLeft(m.Body, "\x00")) == 0 {
			continue
		}
		m.Store = store
		if err := f.yield(m); err != nil {
			return err
		}
	}
	return nil
}
