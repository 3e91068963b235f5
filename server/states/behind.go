package states

import (
	"bufio"
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// Nobody can apply the entries behind one that has no whole copy: their ids and their outcomes depend on it.
// But their messages are whole. They go into a file that is set aside, where they have numbers from 1 in place of ids.

// FileOfBehind returns the name for the messages behind a damaged entry of a replica.
func FileOfBehind(cluster, service string, replica, entry uint64) string {
	return fileAside(cluster, service, fmt.Sprintf(".behind-%d-%d", replica, entry))
}

var behindFile = regexp.MustCompile(`\.behind-[0-9]+-[0-9]+\.state\.set-aside$`)

// IsOfBehind reports whether a file has a name of FileOfBehind.
func IsOfBehind(file string) bool { return behindFile.MatchString(file) }

// behind is a batch in such an entry.
type behind struct {
	statefile.Batch // without its bytes
	entry           uint64
	position        int // among the batches of the entry
}

// SaveBehind saves the messages of some entries, unless the file is there already. read returns the data of an entry,
// or nil for a damaged one. SaveBehind returns the number of messages that it has saved. It writes no file for none.
func (s *States) SaveBehind(c *catalog.ClusterView, file string, entries cluster.Range, read func(uint64) ([]byte, error)) (uint64, error) {
	if _, err := s.openSaved(file); err == nil {
		return 0, nil
	}
	stores, err := findBehind(c, entries, read)
	if err != nil || len(stores) == 0 {
		return 0, err
	}
	records, batches := numberBehind(stores)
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
	_, messages, _, _ := about.Totals()
	return messages, done(writeBehind(bufio.NewWriterSize(writerFunc(s.dir.into(f, file)), chunkBytes), about, records, batches, read))
}

// sentIn returns the batches of an entry.
func sentIn(index uint64, read func(uint64) ([]byte, error)) (stamp int64, sent []store.Sent, err error) {
	data, err := read(index)
	if err != nil {
		return 0, nil, err
	}
	stamp, commands, ok := cluster.ReadEntry(data)
	if !ok {
		return 0, nil, nil
	}
	for _, command := range commands {
		sent = append(sent, store.BatchesOf(command)...)
	}
	return stamp, sent, nil
}

// findBehind returns the batches of some entries by the names of their stores. It leaves out those that a publisher has repeated.
func findBehind(c *catalog.ClusterView, entries cluster.Range, read func(uint64) ([]byte, error)) (map[string][]*behind, error) {
	stores, seen, newest := map[string][]*behind{}, map[[4]uint64]bool{}, int64(0)
	for index := entries.Lo; index < entries.Hi; index++ {
		stamp, sent, err := sentIn(index, read)
		if err != nil {
			return nil, err
		}
		newest = max(newest, stamp) // the clocks may have been set back, and a file of level 0 cannot say that
		for i, x := range sent {
			b, err := message.ParseBatch(x.Batch)
			if err != nil || b.Count() == 0 {
				continue // every machine has refused it
			}
			which := [4]uint64{x.Store, x.Session, x.Sequence, b.Sum()}
			if x.Session != 0 && seen[which] {
				continue
			}
			seen[which] = true
			name := fmt.Sprint("store-", x.Store) // the definition has lost it since
			if st := c.Store(x.Store); st != nil {
				name = st.Name
			}
			stores[name] = append(stores[name], &behind{statefile.Batch{Count: uint32(b.Count()), Stamp: newest, Len: uint32(len(x.Batch))}, index, i})
		}
	}
	return stores, nil
}

// numberBehind numbers the messages. It returns the records of stores that retain them all, and the batches in their order.
func numberBehind(stores map[string][]*behind) (records []statefile.Record, batches []*behind) {
	for i, name := range slices.Sorted(maps.Keys(stores)) {
		at, n := uint32(i), uint64(0)
		for _, b := range stores[name] {
			b.Store, b.First = at, message.MakeID(0, n+1)
			n += uint64(b.Count)
		}
		batches = append(batches, stores[name]...)
		all := &statefile.Durable{Store: at, Name: statefile.RetainedName, Kind: durable.KindStandard, Matched: n}
		all.Prefetch, all.Marks = all.Kind.DefaultPrefetch(), new(durable.Marks).AppendTo(nil)
		records = append(records, &statefile.Store{Name: name, Counter: n}, all,
			&statefile.Pending{Durable: at, Runs: []statefile.Run{{First: message.MakeID(0, 1), N: n}}})
	}
	slices.SortStableFunc(records, func(a, b statefile.Record) int { return cmp.Compare(a.Section(), b.Section()) })
	return records, batches
}

// writeBehind writes the file. It reads each entry again, so only one is in memory.
func writeBehind(out *bufio.Writer, about *statefile.Manifest, records []statefile.Record, batches []*behind, read func(uint64) ([]byte, error)) error {
	w, err := statefile.NewWriter(out, about)
	if err != nil {
		return err
	}
	for _, r := range records {
		if err := w.Put(r); err != nil {
			return err
		}
	}
	var sent []store.Sent
	for i, b := range batches {
		if i == 0 || b.entry != batches[i-1].entry {
			if _, sent, err = sentIn(b.entry, read); err != nil {
				return err
			}
		}
		if b.position >= len(sent) {
			return fmt.Errorf("entry %d is damaged now, too; try again", b.entry)
		}
		whole := b.Batch
		whole.Bytes = sent[b.position].Batch
		if err := w.Put(&whole); err != nil {
			return err
		}
	}
	if _, err := w.Close(); err != nil {
		return err
	}
	return out.Flush()
}
