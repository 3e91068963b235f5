package statefile

import (
	"fmt"
	"io"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/message"
)

// Selection chooses messages of a state. Its zero value selects all messages that any
// durable wants.
type Selection struct {
	Store   string           // only messages of this store; "" for every store
	Durable string           // only messages pending in durables of this name, or else in the queue of this name
	Matcher *message.Matcher // only messages that match; nil for all
}

// Message is a message of a state.
type Message struct {
	Store    string
	ID       message.ID
	Stamp    int64    // cluster time of publishing, nanoseconds since 1970
	Durables []string // names of the selected durables that want it
	Ended    uint32   // the greatest number of ended deliveries in one of these
	message.Message
}

// Export yields the selected messages of a file that [Verify] has read, in the order of
// stores and ids. The message is reused after yield returns.
func Export(in io.Reader, sel Selection, yield func(*Message) error) error {
	r, err := NewReader(in)
	if err != nil {
		return err
	}
	if err := sel.find(r.Manifest()); err != nil {
		return err
	}
	x := exporter{sel: sel, yield: yield}
	return r.Each(x.put)
}

// ExportBatches yields the batches of a file in the order of stores and ids, each with the positions of
// the messages that some durable wants. It decodes no message. The arguments are reused after yield returns.
func ExportBatches(in io.Reader, yield func(store string, b *Batch, wanted []int) error) error {
	r, err := NewReader(in)
	if err != nil {
		return err
	}
	var x exporter
	var wanted []int
	return r.Each(func(r Record) error {
		b, ok := r.(*Batch)
		if !ok {
			return x.put(r)
		}
		wanted = wanted[:0]
		for i := range int(b.Count) {
			if slices.ContainsFunc(x.selected(b.Store), func(d *wanting) bool { return d.pending.Contains(b.First + message.ID(i)) }) {
				wanted = append(wanted, i)
			}
		}
		return yield(x.stores[b.Store], b, wanted)
	})
}

// find returns an error if the store or durable in the selection does not exist. It replaces the name of a queue with that of its durable.
func (sel *Selection) find(m *Manifest) error {
	store := sel.Store == ""
	named := sel.Durable == ""
	var queues []string
	ofQueue := queuename.Of(sel.Durable)
	for i := range m.Stores {
		if sel.Store != "" && m.Stores[i].Name != sel.Store {
			continue
		}
		store = true
		for _, d := range m.Stores[i].Durables {
			named = named || d.Name == sel.Durable
			if ofQueue(d.Name) {
				queues = append(queues, d.Name)
			}
		}
	}
	switch {
	case !store:
		return fmt.Errorf("statefile: the file has no store %q", sel.Store)
	case !named && len(queues) == 1:
		sel.Durable = queues[0]
	case !named && len(queues) > 1:
		return fmt.Errorf("statefile: the file has several queues %q; name one of their durables: %q", sel.Durable, queues)
	case !named:
		return fmt.Errorf("statefile: the file has no durable %q there", sel.Durable)
	}
	return nil
}

// exporter first collects which durables want which messages, and then reads the
// batches.
type exporter struct {
	sel      Selection
	yield    func(*Message) error
	stores   []string
	durables []wanting
	of       [][]*wanting // the selected durables, by store
	out      Message
}

// wanting holds the messages that a durable wants.
type wanting struct {
	name    string
	store   uint32
	pending durable.Pending
	counts  durable.Counts
}

func (x *exporter) put(r Record) error {
	switch r := r.(type) {
	case *Store:
		x.stores = append(x.stores, r.Name)
	case *Durable:
		x.durables = append(x.durables, wanting{name: r.Name, store: r.Store})
	case *Pending:
		d := &x.durables[r.Durable]
		for _, run := range r.Runs {
			d.pending.AddRange(run.First, run.N)
		}
	case *Counts:
		d := &x.durables[r.Durable]
		for _, e := range r.Ended {
			d.counts.Append(e.ID, e.Times)
		}
	case *Batch:
		return x.batch(r)
	}
	return nil
}

// selected returns the selected durables of a store. All durables have been read.
func (x *exporter) selected(store uint32) []*wanting {
	if x.of == nil {
		x.of = make([][]*wanting, len(x.stores))
		for i := range x.durables {
			if d := &x.durables[i]; x.sel.Durable == "" || d.name == x.sel.Durable {
				x.of[d.store] = append(x.of[d.store], d)
			}
		}
	}
	return x.of[store]
}

func (x *exporter) batch(r *Batch) error {
	if x.sel.Store != "" && x.stores[r.Store] != x.sel.Store {
		return nil
	}
	b, err := message.ParseBatch(r.Bytes)
	if err != nil {
		return err
	}
	out := &x.out
	for i := range b.Count() {
		out.Store, out.ID, out.Stamp = x.stores[r.Store], r.First+message.ID(i), r.Stamp
		out.Durables, out.Ended = out.Durables[:0], 0
		kept := false
		for _, d := range x.selected(r.Store) {
			if !d.pending.Contains(out.ID) {
				continue
			}
			kept = true
			if d.name != RetainedName && !IsOutlet(d.name) {
				out.Durables = append(out.Durables, d.name)
				out.Ended = max(out.Ended, d.counts.Get(out.ID))
			}
		}
		if !kept || !x.sel.Matcher.All() && !x.sel.Matcher.Match(b, i) {
			continue
		}
		if err := b.Decode(i, &out.Message); err != nil {
			return fmt.Errorf("message %v: %w", out.ID, err)
		}
		if err := x.yield(out); err != nil {
			return err
		}
	}
	return nil
}
