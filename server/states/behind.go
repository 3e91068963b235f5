package states

import (
	"bufio"
	"cmp"
	"maps"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/salvage"
	"github.com/perdure/perdure/store/statefile"
)

// Nobody can apply the entries behind one that has no whole copy: their ids and their outcomes depend on it.
// But their messages are whole. They go into a file that is set aside, where they have numbers from 1 in place of ids.

// behind is a batch in such an entry.
type behind struct {
	statefile.Batch // without its bytes
	found           *salvage.Batch
}

// SaveBehind saves the batches that find returns, unless the file is there already.
// It returns the number of messages that it has saved. It writes no file for none.
func (s *States) SaveBehind(c *catalog.ClusterView, file string, find func() (*salvage.Found, error)) (uint64, error) {
	if _, err := s.openSaved(file); err == nil {
		return 0, nil
	}
	found, err := find()
	if err != nil || len(found.Batches) == 0 {
		return 0, err
	}
	records, batches := numberBehind(found.Batches)
	tally := statefile.NewTally(0)
	for _, r := range records {
		err = cmp.Or(err, tally.Put(r))
	}
	for _, b := range batches {
		err = cmp.Or(err, tally.Put(&b.Batch))
	}
	if err != nil {
		return 0, err
	}
	about := &statefile.Manifest{Cluster: c.Name, Epoch: uint64(c.Epoch), Extended: true, Summary: tally.Summary()}
	for _, b := range batches {
		about.Time = max(about.Time, b.Stamp)
	}
	f, done, err := s.dir.create(file)
	if err != nil {
		return 0, err
	}
	_, _, _, messages := about.Totals()
	return messages, done(writeBehind(bufio.NewWriterSize(writerFunc(s.dir.into(f, file)), chunkBytes), about, records, batches, found))
}

// numberBehind numbers the messages. It returns the records of stores that retain them all, and the batches in their order.
func numberBehind(found []salvage.Batch) (records []statefile.Record, batches []*behind) {
	stores := map[string][]*salvage.Batch{}
	for i := range found {
		stores[found[i].Store] = append(stores[found[i].Store], &found[i])
	}
	for i, name := range slices.Sorted(maps.Keys(stores)) {
		at, n, kept := uint32(i), uint64(0), uint64(0)
		var runs []statefile.Run
		for _, b := range stores[name] {
			batches = append(batches, &behind{statefile.Batch{Store: at, First: message.MakeID(0, n+1), Count: uint32(b.Count), Stamp: b.Stamp, Len: uint32(b.Len)}, b})
			for position := range b.Count {
				n++
				if _, blank := slices.BinarySearch(b.Blank, position); !blank {
					runs, kept = withID(runs, message.MakeID(0, n)), kept+1
				}
			}
		}
		all := &statefile.Durable{Store: at, Name: statefile.RetainedName, Kind: durable.KindStandard, Matched: kept}
		all.Prefetch, all.Marks = all.Kind.DefaultPrefetch(), new(durable.Marks).AppendTo(nil)
		records = append(records, &statefile.Store{Name: name, Counter: n}, all)
		for part := range slices.Chunk(runs, statefile.MaxRuns) {
			records = append(records, &statefile.Pending{Durable: at, Runs: part})
		}
	}
	slices.SortStableFunc(records, func(a, b statefile.Record) int { return cmp.Compare(a.Section(), b.Section()) })
	return records, batches
}

// withID adds an id behind the runs.
func withID(runs []statefile.Run, id message.ID) []statefile.Run {
	if last := len(runs) - 1; last >= 0 && runs[last].First+message.ID(runs[last].N) == id {
		runs[last].N++
		return runs
	}
	return append(runs, statefile.Run{First: id, N: 1})
}

// writeBehind writes the file. It reads each entry again, so only one is in memory.
func writeBehind(out *bufio.Writer, about *statefile.Manifest, records []statefile.Record, batches []*behind, found *salvage.Found) error {
	w, err := statefile.NewWriter(out, about)
	if err != nil {
		return err
	}
	for _, r := range records {
		if err := w.Put(r); err != nil {
			return err
		}
	}
	for _, b := range batches {
		whole := b.Batch
		if whole.Bytes, err = found.Bytes(b.found); err != nil {
			return err
		}
		if err := w.Put(&whole); err != nil {
			return err
		}
	}
	if _, err := w.Close(); err != nil {
		return err
	}
	return out.Flush()
}
