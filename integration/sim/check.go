package sim

import (
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// fullEvery is the number of steps between two full comparisons.
const fullEvery = 50

// check checks the nodes after a step.
func (w *world) check() {
	for _, n := range w.everyone() {
		if !n.up {
			continue
		}
		s := n.replica.Status(n.now())
		if s.Role == "leader" {
			w.judge.Leads(s.Term, n.replicaID)
		}
		if first, err := n.log.FirstIndex(); err != nil || first < s.First {
			w.judge.Failf("replica %d: first index of the log is %d (%v), of the replica %d", n.id, first, err, s.First)
		}
		w.judge.At(n.replicaID, s.Commit, s.First)
	}
	w.checkVotes()
	w.endResize()
	if w.step%fullEvery == 0 {
		w.checkFully()
	}
}

// checkFully compares the complete state of all replicas.
func (w *world) checkFully() {
	pages := map[uint64]map[string]string{} // by applied index
	for _, n := range w.everyone() {
		if !n.up || n.receive > 0 || w.judge.Err() != nil {
			continue
		}
		doom := n.doom
		n.doom = notDoomed // the comparison must not crash the node
		n.checkpoint(n.now())
		n.doom = doom
		n.kickDisk()
		applied, mine := n.readPages()
		if n.reload() {
			if other := pages[applied]; other != nil && !maps.Equal(other, mine) {
				w.judge.Failf("pages differ at %d: replica %d, %s", applied, n.id, difference(other, mine))
			}
			pages[applied] = mine
		}
		n.checkReadable()
		if w.judge.AppliedBy(n.replicaID) == w.judge.Last() && !w.loads {
			w.work.compare(n)
		}
	}
}

// corePage is the replica's own page, which differs in nothing either.
func (n *node) readPages() (uint64, map[string]string) {
	pages := map[string]string{}
	applied, err := n.log.Pages(func(key, value []byte) error {
		pages[string(key)] = string(value)
		return nil
	})
	if err != nil {
		n.failed(err)
	}
	return applied, pages
}

// reload loads the checkpoint into a new machine. That machine must be equal to the one
// that wrote the checkpoint.
func (n *node) reload() bool {
	m := store.New()
	applied, err := n.log.Pages(func(key, value []byte) error {
		if key[0] == 0 {
			return nil
		}
		return m.LoadPage(key, value)
	})
	if err == nil {
		err = m.Loaded(applied)
	}
	if err != nil {
		n.w.judge.Failf("replica %d: the checkpoint does not load: %w", n.id, err)
		return false
	}
	if applied == n.svc.Applied() && m.Hash() != n.svc.Hash() {
		n.w.judge.Failf("replica %d: the checkpoint at %d loads with hash %016x, want %016x", n.id, applied, m.Hash(), n.svc.Hash())
	}
	return applied == n.svc.Applied()
}

func difference(a, b map[string]string) string {
	for _, k := range slices.Sorted(maps.Keys(a)) {
		if b[k] != a[k] {
			return fmt.Sprintf("page %x is %x here and %x there", k, b[k], a[k])
		}
	}
	return fmt.Sprintf("%d pages here, %d there", len(b), len(a))
}

// checkReadable checks that every pending message can be read.
func (n *node) checkReadable() {
	type key struct {
		store uint64
		first message.ID
	}
	published := map[key]bool{} // batches that are as they were published; several durables want most batches
	n.svc.Durables(0, func(d store.Durable) bool {
		var batch store.Batch
		d.Pending().Runs(0, ^message.ID(0), func(first message.ID, count uint64) bool {
			last := first + message.ID(count) - 1
			for id := first; id <= last; id = batch.Last() + 1 {
				var ok bool
				if batch, ok = n.svc.Batch(d.Store(), id); !ok {
					n.w.judge.Failf("replica %d: %d is pending in durable %q and in no batch", n.id, id, d.Name())
					return false
				}
				if published[key{d.Store(), batch.First}] {
					continue
				}
				data, err := n.log.Command(batch.Index)
				if err == nil {
					published[key{d.Store(), batch.First}], err = n.w.readable(d.Store(), batch, data, id, min(last, batch.Last()))
				}
				if err != nil {
					n.w.judge.Failf("dead entry: replica %d: %d is pending in durable %q: entry %d: %w", n.id, id, d.Name(), batch.Index, err)
					return false
				}
			}
			return true
		})
		return n.w.judge.Err() == nil
	})
}

// readable checks that the data of an entry has the messages from first to last of a batch. It reports
// whether that batch is as it was published.
func (w *world) readable(of uint64, b store.Batch, data []byte, first, last message.ID) (published bool, err error) {
	if uint64(b.Offset)+uint64(b.Bytes) > uint64(len(data)) {
		return false, fmt.Errorf("it ends before the batch at %d", b.Offset)
	}
	data = data[b.Offset : b.Offset+b.Bytes]
	if got := w.batches[xxhash.Sum64(data)]; got != nil && len(got.Messages) == int(b.Count) {
		return true, nil
	}
	w.seen.hit(HollowRead)
	return false, w.intact(of, b.First, data, first, last)
}

// compareWithModel compares the state with the one that follows from the log.
func (n *node) compareWithModel() {
	j, seen := n.w.judge, 0
	n.svc.Durables(0, func(d store.Durable) bool {
		want := j.Machine.Durables[d.ID()]
		if want == nil || d.Pending().Len() != uint64(len(want.Pending)) || uint64(d.Watermark()) != want.Watermark {
			j.Failf("replica %d: durable %q has %v and watermark %d; the log means %+v", n.id, d.Name(), d.Pending(), d.Watermark(), want)
			return false
		}
		seen++
		d.Pending().Runs(0, ^message.ID(0), func(first message.ID, count uint64) bool {
			for id := first; id < first+message.ID(count); id++ {
				if _, ok := want.Pending[uint64(id)]; !ok {
					j.Failf("replica %d: %d is pending in durable %q, and is not by the log", n.id, id, d.Name())
				}
				ended, possible := d.Counts(id)
				if ended != want.Ended[uint64(id)] || possible != want.Possible(uint64(id)) {
					j.Failf("replica %d: %d of durable %q has counts %d and %d, by the log %d and %d", n.id, id, d.Name(),
						ended, possible, want.Ended[uint64(id)], want.Possible(uint64(id)))
				}
			}
			return j.Err() == nil
		})
		return j.Err() == nil
	})
	if seen != len(j.Machine.Durables) && j.Err() == nil {
		j.Failf("replica %d has %d durables, by the log there are %d", n.id, seen, len(j.Machine.Durables))
	}
	if _, r := n.svc.Time(); r != j.Machine.Running()+n.w.lag {
		j.Failf("replica %d: R is %d, by the log %d", n.id, r, j.Machine.Running()+n.w.lag)
	}
	for _, s := range n.svc.Stats() {
		messages, bytes := j.Machine.Stores[s.ID].Usage()
		if messages != s.Messages || bytes != s.Bytes {
			j.Failf("replica %d: store %q accounts %d messages and %d bytes, by the log %d and %d", n.id, s.Name, s.Messages, s.Bytes, messages, bytes)
		}
	}
}

// reign is the beginning of a leader's term.
type reign struct {
	at    int64
	stamp int64 // stamp of its first own entry; 0 before that
}

// steadiness adds up the time in which durations have run since the log reached store.LevelSteady.
type steadiness struct {
	on            bool
	stamp, passed int64
}

// leadBegins records when a leader began to lead.
func (w *world) leadBegins(term uint64) { w.reigns[term] = &reign{at: w.now} }

// checkStamp checks that cluster time runs at most twice as fast as the leader's
// monotonic time. In a steady state, corrections apart, it runs no faster than the simulator's own time.
func (w *world) checkStamp(e cluster.Entry, steady bool) {
	before := w.steady.stamp
	if w.steady.stamp = e.Stamp; steady && w.steady.on {
		if len(e.Commands) > 0 {
			w.steady.passed += e.Stamp - before
		} else if e.Stamp != before {
			w.seen.hit(TimeCorrected)
		}
		if w.steady.passed > w.now {
			w.judge.Failf("durations have run for %d ns, and only %d ns have passed", w.steady.passed, w.now)
		}
		return
	}
	w.steady.on = steady && len(e.Commands) > 0
	r := w.reigns[e.Term]
	if steady {
		return
	}
	if r == nil || len(e.Commands) == 0 {
		return
	}
	if r.stamp == 0 {
		r.stamp = e.Stamp
		return
	}
	if got, most := e.Stamp-r.stamp, 2*(w.now-r.at)+2; got > most {
		w.judge.Failf("cluster time advances by %d ns in term %d, in which at most %d ns passed twice", got, e.Term, most/2)
	}
}
