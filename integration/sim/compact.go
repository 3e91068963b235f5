package sim

import (
	"fmt"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service/stored"
	"github.com/perdure/perdure/store"
)

const kindCompact = 12

// compact lets the leader move some batches, as package server/internal/control/upkeep does. It does so far more
// eagerly, and also with entries that pin nothing. Time passes before it reads and before it proposes.
func (w *world) compact() {
	n := w.serving()
	if n == nil || w.loads {
		return
	}
	n.call(func(cluster.Now) {
		if n.svc.Level() < store.LevelCompact {
			if n.svc.Revision() > 0 && w.chance(0.1) {
				n.propose(store.AppendRaise(nil, store.LevelCompact), func(store.Result, error) {})
			}
			return
		}
		list, _ := n.svc.Sparse(&store.Sweep{Before: n.svc.Applied() + 1, Gain: w.rng.Uint64N(2)})
		list = list[max(0, w.rng.IntN(len(list)+1)-12):]
		list = list[:min(len(list), 12)]
		if w.opts.Mutant == HollowPending && len(list) > 0 && len(list[0].Runs) > 1 {
			list[0].Runs = list[0].Runs[1:]
		}
		n.aside(func() {
			commands, err := stored.Compacts(n.log, list)
			w.judge.Check(err)
			for _, c := range commands {
				n.aside(func() { n.propose(c, n.compacted) })
			}
		})
	})
}

// compacted counts the result of a Compact. Readers of the old places are to meet a checkpoint soon.
func (n *node) compacted(r store.Result, err error) {
	switch {
	case err != nil:
	case r.Code == store.Stale:
		n.w.seen.hit(CompactionStale)
	case r.Code == store.OK:
		n.w.seen.hit(BatchMoved)
		n.call(n.checkpoint)
	}
}

// publishedSum returns the contentSum of the message to which the log gave an id.
func (w *world) publishedSum(store uint64, id message.ID) uint64 {
	if w.ledger != nil {
		if m := w.ledger.messages[place{store, id}]; m != nil {
			return contentSum(&m.Message)
		}
	} else if number := w.judge.NumberOf(store, uint64(id)); number > 0 {
		return w.sums[number-1]
	}
	return 0
}

// intact compares the messages from first to last of a batch that begins at an id with the published
// ones. It is for batches that have lost the content of other messages.
func (w *world) intact(store uint64, begins message.ID, data []byte, first, last message.ID) error {
	b, err := message.ParseBatch(data)
	for id := first; id <= last && err == nil; id++ {
		var m message.Message
		if m, err = b.Message(int(id - begins)); err == nil && contentSum(&m) != w.publishedSum(store, id) {
			err = fmt.Errorf("message %v of store %d is not the one that was published", id, store)
		}
	}
	return err
}
