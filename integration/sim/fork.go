package sim

import (
	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/integration/model"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

const (
	kindRaise = 9
	kindFork  = 44
)

// floor returns the id before the first one of the present epoch.
func (w *world) floor() message.ID { return message.MakeID(w.epoch*store.EpochGap, 0) }

// forking returns what a leader proposes for a definition, as server/internal/control/reconcile/fork.go does. In a cluster that was
// formed again, the first one is a fork. ready is false if the command only raises the level for that, or for the rules.
func (w *world) forking(m *store.Machine, definition []byte) (command []byte, ready bool) {
	switch {
	case w.opts.Workload == Defaults && m.Level() < store.LevelSafe:
		return store.AppendRaise(nil, store.LevelSafe), false
	case w.independent && m.Level() < store.LevelIndependentMaps:
		return store.AppendRaise(nil, store.LevelIndependentMaps), false
	case w.queues && m.Level() < store.LevelQueues:
		return store.AppendRaise(nil, store.LevelQueues), false
	case w.keeps && m.Level() < store.LevelHolders:
		return store.AppendRaise(nil, store.LevelHolders), false
	case w.epoch == 0 || m.Revision() != 0 || definition[0] == kindRaise:
		return definition, true
	case m.Level() < store.LevelFork:
		return store.AppendRaise(nil, store.LevelFork), false
	}
	fork := &statepb.Fork{Definition: definition, TokenFloor: w.token} // the lowest floor that a correct clock gives
	for _, s := range w.definition.Stores {
		fork.Floors = append(fork.Floors, &statepb.EpochFloor{Store: s.Id, Epoch: uint32(w.floor().Epoch())})
	}
	return store.AppendFork(nil, fork), true
}

// forkOf decodes a Fork.
func (w *world) forkOf(c []byte) *statepb.Fork {
	var p statepb.Fork
	w.judge.Check(proto.Unmarshal(c[1:], &p))
	return &p
}

// learnFork replays a Fork in the model.
func (w *world) learnFork(c []byte, r model.Result) {
	p := w.forkOf(c)
	w.learnRare(p.Definition, r)
	for _, f := range p.Floors {
		w.judge.Fork(f.Store, uint64(message.MakeID(uint16(f.Epoch), 0)))
	}
}

// checkEpoch checks the first id of a batch that has just been stored. Earlier epochs have assigned only
// lower ones, also in the entries that they have lost.
func (w *world) checkEpoch(first uint64) {
	if id := message.ID(first); !w.again && id.Epoch() != w.floor().Epoch() {
		w.judge.Failf("epoch %d: a batch is stored as %v, and the epoch begins after %v", w.epoch, id, w.floor())
	}
}
