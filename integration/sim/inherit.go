package sim

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/integration/model"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// saved is the state with which an epoch begins. Its server keeps it until the cluster has
// loaded it.
type saved struct {
	manifest   *statefile.Manifest
	blocks     []statefile.Block
	definition *statepb.Deploy
	rules      *statepb.RuleSet // or nil
	targets    []*statepb.LoadTarget
}

// inherit makes the state of a node the one with which the next epoch begins.
func (w *world) inherit(n *node) {
	from := w.agreed(n)
	l := w.runAlone(n, from)
	if w.judge.Err() != nil {
		return
	}
	loaded := l.LastLoad() != 0
	if w.saved != nil && !loaded {
		w.seen.hit(BeganAgain) // the next epoch begins as this one did
		return
	}
	past := slices.Concat(w.log[:from], l.tail)
	if w.epoch > 0 && !loaded { // the replica never got the state of this epoch
		w.past = nil
		for i := range past {
			past[i].loads = false
		}
	}
	w.past = append(w.past, past...)
	if len(l.Stats()) == 0 { // there is nothing to save yet
		w.past, w.saved, w.heirs, w.next = nil, nil, nil, nil
		return
	}
	if len(l.tail) > 1 {
		w.seen.hit(UncommittedKept)
	}
	w.nameHeirs(l.Core)
	w.rename()
	w.save(n, l)
}

// lone is a service that runs alone, so it applies all entries of its log. It reports
// the entries that were not committed before.
type lone struct {
	*machine
	from uint64
	tail []told
	leads
}

// leads records that a replica leads.
type leads struct {
	cluster.Leading
	yes bool
}

func (l *leads) Lead(uint64, cluster.Now) { l.yes = true }

// Apply implements cluster.Machine.
func (l *lone) Apply(e cluster.Entry, out []store.Result) ([]store.Result, error) {
	first := len(out)
	out, err := l.Core.Apply(e, out)
	if err != nil {
		return out, err
	}
	w, results := l.n.w, out[first:]
	if e.Index > l.from {
		t := w.tellOf(l.Machine, e, results)
		l.tail = append(l.tail, t)
		return out, nil
	}
	w.judge.Applied(l.n.replicaID, model.Entry{
		Index: e.Index, Term: e.Term, Stamp: e.Stamp, Content: l.contentOf(e), Results: l.resultsOf(results), State: l.Hash(),
	})
	return out, nil
}

// runAlone starts the replica of a node as the only voter until it has applied its whole
// log, as alone in server/internal/control/repair/rescue.go does. The entries up to from were committed before.
func (w *world) runAlone(n *node, from uint64) *lone {
	svc := service.New()
	l := &lone{machine: newMachine(n, svc), from: from, leads: leads{Leading: svc}}
	l.machine.loads = true
	now := cluster.Now{Mono: 1, Wall: n.wall()}
	r, err := cluster.NewReplica[store.Result](cluster.Options{
		Group: group, Epoch: math.MaxUint16, ID: n.replicaID, Tick: w.setup.tick, HeartbeatTicks: 2, ElectionTicks: electionTicks, Alone: true,
	}, n.mem, l, &l.leads, now)
	if err != nil {
		w.judge.Failf("replica %d does not start alone: %w", n.replicaID, err)
		return l
	}
	var eff cluster.Effects
	for range 1000 {
		now.Mono += int64(w.setup.tick)
		r.Tick(now)
		for again := true; again && err == nil; {
			err = r.Advance(now, &eff)
			writes := eff.Writes
			eff = cluster.Effects{}
			for _, s := range writes {
				n.mem.Append(s.Write, func(bool) { err = errors.Join(err, r.Stored(s, &eff)) })
			}
			n.mem.Flush()
			again = len(writes) > 0
		}
		if err != nil {
			w.judge.Failf("replica %d runs alone: %w", n.replicaID, err)
			return l
		}
		if l.yes {
			if err = r.CheckpointNow(now); err != nil {
				w.judge.Failf("replica %d runs alone: %w", n.replicaID, err)
			}
			return l
		}
	}
	w.judge.Failf("replica %d runs alone and does not lead", n.replicaID)
	return l
}

// nameHeirs finds the ids that the durables of a service get in the next epoch. Loading
// creates the dynamic ones in the order of their names.
func (w *world) nameHeirs(svc *service.Core) {
	type made struct {
		durableName
		id uint64
	}
	var all []made
	svc.Durables(0, func(d store.Durable) bool {
		if d.ID()&dynamic != 0 {
			all = append(all, made{durableName{d.Store(), d.Name()}, d.ID()})
		}
		return true
	})
	slices.SortFunc(all, func(a, b made) int { return cmp.Or(cmp.Compare(a.store, b.store), cmp.Compare(a.name, b.name)) })
	w.heirs, w.next = map[uint64]uint64{}, map[durableName]uint64{}
	for i, d := range all {
		w.heirs[d.id] = dynamic | uint64(i+1)
		w.next[d.durableName] = dynamic | uint64(i+1)
	}
}

// save saves the state of a service that has run alone.
func (w *world) save(n *node, l *lone) {
	s := &saved{definition: &statepb.Deploy{}, rules: w.fixedRules}
	if s.rules != nil { // revisions differ only in their rules and matchers
		s.definition = proto.CloneOf(&w.definition)
	}
	for _, t := range w.past {
		for i, c := range t.commands {
			if len(c) > 0 && c[0] == kindFork {
				c = w.forkOf(c).Definition
			}
			if code := t.results[i].Code; len(c) > 0 && c[0] == kindDeploy && (code == store.OK || code == store.NameTaken) {
				s.definition.Reset()
				w.unsaved(proto.Unmarshal(c[1:], s.definition))
			}
		}
	}
	for _, st := range s.definition.Stores {
		// A saved state does not fit a definition that lists one of its dynamic durables in
		// another way. So an operator leaves these out until the cluster has its state.
		st.Durables = slices.DeleteFunc(st.Durables, func(d *statepb.Durable) bool {
			_, ok := l.Durable(d.Id)
			return !ok
		})
	}
	for _, st := range l.Stats() {
		s.targets = append(s.targets, &statepb.LoadTarget{Name: st.Name, Store: st.ID})
	}
	slices.SortFunc(s.targets, func(a, b *statepb.LoadTarget) int { return cmp.Compare(a.Name, b.Name) })
	c, err := n.mem.Capture()
	w.unsaved(err)
	i, err := service.OpenImage(c, nil)
	if err != nil {
		w.unsaved(err)
		return
	}
	var out bytes.Buffer
	_, _, err = i.Save(&out, statefile.Manifest{Cluster: "main"})
	w.unsaved(errors.Join(err, i.Close()))
	r, err := statefile.NewReader(&out)
	for err == nil {
		var b *statefile.Block
		if b, err = r.Next(); err == nil {
			s.blocks = append(s.blocks, statefile.Block{Section: b.Section, Count: b.Count, Content: slices.Clone(b.Content)})
		}
	}
	if !errors.Is(err, io.EOF) {
		w.unsaved(err)
		return
	}
	s.manifest = r.Manifest()
	for i, to := range s.targets {
		s.targets[i] = store.TargetOf(s.manifest, to.Name, to.Store, 0)
	}
	w.saved = s
}

// unsaved records an error in saving the state of an epoch.
func (w *world) unsaved(err error) {
	if err != nil {
		w.judge.Failf("the state for epoch %d: %w", w.epoch+1, err)
	}
}

// begin gives the cluster the state with which its epoch begins.
func (w *world) begin() {
	w.loads = w.saved != nil
	if !w.loads {
		w.deployNow()
		return
	}
	if w.fault(0.25) {
		w.after(150*ms+w.draw(250*ms), w.amnesia) // most have started then, and load the state
	}
	w.definition.Revision++
	w.saved.definition.Revision = w.definition.Revision
	w.load(w.epoch)
}

// load proposes the next command that loads the saved state, as server/states does. The
// cluster takes no clients before all are applied.
func (w *world) load(epoch uint16) {
	if w.epoch != epoch || w.saved == nil || w.judge.Err() != nil {
		return
	}
	next := false
	again := func() {
		if !next {
			next = true
			w.after(w.draw(5*ms), func() { w.load(epoch) })
		}
	}
	w.after(clientTimeout, again) // if there is no answer
	n := w.leaderOf()
	if n == nil {
		return
	}
	n.call(func(cluster.Now) {
		if w.epoch != epoch || w.saved == nil {
			return // another call was earlier
		}
		command := w.saved.nextCommand(n.svc.Machine, uint64(epoch))
		if command == nil {
			w.seen.hit(EpochLoaded)
			w.note(n.id, "loaded", uint64(epoch), 0, 0)
			w.saved, next = nil, true
			w.deployNow()
			return
		}
		command, _ = w.forking(n.svc.Machine, command) // the first command is the definition
		n.propose(command, func(r store.Result, err error) {
			if err == nil && r.Code != store.OK && r.Code != store.NotSuspended && r.Code != store.Stale {
				w.judge.Failf("epoch %d: its state is not loaded: %s is answered %v: %s", epoch, store.Command(command), r.Code, r.Detail)
			}
			again()
		})
	})
}

// nextCommand returns the command that follows in the present state of the cluster, or nil
// if the state is loaded.
func (s *saved) nextCommand(m *store.Machine, load uint64) []byte {
	loading, part := m.Load()
	switch {
	case m.Revision() == 0 && s.rules != nil:
		return store.AppendDefine(nil, s.definition, s.rules)
	case m.Revision() == 0:
		return store.AppendDeploy(nil, s.definition)
	case m.LastLoad() == load && m.Suspended():
		return store.AppendResume(nil)
	case m.LastLoad() == load:
		return nil
	case m.Level() < store.Level(s.manifest.Level):
		return store.AppendRaise(nil, store.Level(s.manifest.Level))
	case !m.Suspended():
		return store.AppendSuspendUnused(nil, 0)
	case loading == 0:
		return store.AppendLoadBegin(nil, &statepb.LoadBegin{
			Load: load, StateHash: s.manifest.StateHash, LastSession: s.manifest.LastSession, Time: s.manifest.Time,
			LastToken: s.manifest.LastToken, Stores: s.targets,
		})
	case part < uint64(len(s.blocks)):
		return store.AppendLoadPart(nil, load, part, &s.blocks[part])
	}
	return store.AppendLoadCommit(nil, load, part)
}
