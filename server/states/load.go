package states

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// Load loads a state into the cluster of t for a client. receive returns the frames that
// follow the one with open. Its error wraps [io.EOF] if the client has ended. send sends
// a frame.
func (s *States) Load(ctx context.Context, t *Target, open *perdurepb.LoadOpen, receive func() (*perdurepb.LoadClusterRequest, error), send func(*perdurepb.LoadClusterResponse) error) error {
	slot := s.Loads
	if open.GetAbort() {
		slot = nil // an abort takes no place among the loads
	}
	select {
	case slot <- struct{}{}:
		defer func() { <-s.Loads }()
	default:
		if open.GetAbort() {
			break
		}
		return fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "server %s is already loading %d states, which is its limit; try later", s.options.Server, maxLoads)
	}
	l := &loading{s: s, t: t, open: open}
	var loaded *perdurepb.StateLoaded
	err := s.call(ctx, func() error { return send(&perdurepb.LoadClusterResponse{Progress: l.progress()}) }, func() error { return nil },
		func(ctx context.Context, turn func(func() error) error) (err error) {
			l.in = s.receive(ctx, &l.bytes, receive)
			l.verified = func(v *perdurepb.LoadVerified) error {
				return turn(func() error { return send(&perdurepb.LoadClusterResponse{Verified: v}) })
			}
			loaded, err = l.run(ctx)
			return err
		})
	if err == nil {
		err = send(&perdurepb.LoadClusterResponse{Loaded: loaded, Progress: l.progress()})
	}
	return err
}

// loading is one state that is loaded into a cluster. The file is read twice: the whole
// file is verified before anything is replicated. The progress counters are read
// concurrently.
type loading struct {
	lineages map[string]uint64 // of the stores of the file whose history continues, by name

	s        *States
	t        *Target
	open     *perdurepb.LoadOpen
	in       *incoming
	verified func(*perdurepb.LoadVerified) error

	load      uint64
	floor     uint32 // the epoch in which restored stores continue; 0: none
	next      uint64 // the first part that the cluster lacks
	file      fileMark
	manifest  *statefile.Manifest
	durables  []statefile.Durable // of the file, without delivery marks
	targets   []*statepb.LoadTarget
	names     []string // of the stores that the targets are
	replace   bool     // whether the stores' present content is replaced, as the operator asked
	suspended bool     // by this load, because the cluster was unused
	before    bool     // the load had been committed before this call
	resumed   bool     // the cluster was resumed since that commit

	bytes, messages, total atomic.Uint64
}

func (l *loading) progress() *perdurepb.StateProgress {
	return &perdurepb.StateProgress{Bytes: l.bytes.Load(), Messages: l.messages.Load(), TotalMessages: l.total.Load()}
}

func (l *loading) run(ctx context.Context) (*perdurepb.StateLoaded, error) {
	if l.open.GetAbort() {
		return &perdurepb.StateLoaded{}, l.abort(ctx)
	}
	if err := l.verify(); err != nil {
		return nil, err
	}
	if err := l.prepare(ctx); err != nil {
		return nil, err
	}
	manifest, err := json.Marshal(l.manifest)
	if err != nil {
		return nil, err
	}
	l.bytes.Store(0)
	l.messages.Store(0)
	if err := l.verified(&perdurepb.LoadVerified{Load: l.load, Manifest: manifest}); err != nil {
		return nil, err
	}
	if !l.before && !l.open.GetDryRun() {
		if err := l.replicate(ctx); err != nil && !l.elsewhere(ctx, err) {
			return nil, err
		}
		l.s.starts.fail(l.t, nil) // the cluster is not empty any more
		l.s.options.Logger.Info("state loaded", "cluster", l.t.Cluster.Name, "load", loadName(l.load), "hash", l.manifest.StateHash)
		l.s.options.Events.Add(eventlog.StateLoaded, l.t.Cluster.Name, "cluster %s has loaded a state of cluster %s", l.t.Cluster.Name, l.manifest.Cluster)
	}
	return l.loaded(), nil
}

func loadName(load uint64) string { return fmt.Sprintf("%016x", load) }

// maxMatchers bounds the total length of the matchers in a file, in bytes. They are
// kept in memory until the file has been read, and then compared with the definition.
const maxMatchers = 64 << 20

// verify reads and checks the whole file.
func (l *loading) verify() error {
	matchers := 0
	r := func(x statefile.Record) error {
		switch x := x.(type) {
		case *statefile.Durable:
			if matchers += len(x.Matcher); matchers > maxMatchers {
				return fault.Newf(perdurepb.Reason_REASON_LOAD_REFUSED, "the file has durables with matchers of more than %d MiB in all", maxMatchers>>20)
			}
			l.durables = append(l.durables, statefile.Durable{Store: x.Store, Name: x.Name, Kind: x.Kind, Matcher: x.Matcher, Dynamic: x.Dynamic})
		case *statefile.Batch:
			l.messages.Add(uint64(x.Count))
		}
		return nil
	}
	var err error
	l.manifest, _, err = statefile.Verify(l.in, r)
	if errors.Is(err, statefile.Newer) { // the advice must not seem to mean the client's program
		return fault.Newf(perdurepb.Reason_REASON_STATE_NEWER, "server %s cannot read the file: %v on the servers", l.s.options.Server, err)
	} else if err != nil {
		return err
	}
	_, messages, _, _ := l.manifest.Totals()
	l.total.Store(messages)
	l.file = l.in.mark()
	return nil
}

// prepare checks that the state fits the cluster. Unless this is a dry run, it then
// begins the load or resumes it.
func (l *loading) prepare(ctx context.Context) error {
	if len(l.manifest.Stores) == 0 {
		return fault.Newf(perdurepb.Reason_REASON_LOAD_REFUSED, "the file has no stores")
	}
	if l.manifest.Level > uint32(store.NewestLevel) {
		return fault.Newf(perdurepb.Reason_REASON_STATE_NEWER, "the state has level %d, and server %s knows levels up to %d; upgrade this program on the servers",
			l.manifest.Level, l.s.options.Server, store.NewestLevel)
	}
	var suspended, empty bool
	var fits error
	if err := l.t.Do(ctx, func(svc *service.Core) {
		suspended, empty = svc.Suspended(), true
		fits = l.look(svc.Machine)
		svc.Stores(func(st store.Store) bool {
			empty = st.Untouched()
			return empty
		})
	}); err != nil || fits != nil || l.before {
		return errors.Join(err, fits)
	}
	switch {
	case !suspended && !empty:
		name := l.t.Cluster.Name
		return fault.Newf(perdurepb.Reason_REASON_NOT_SUSPENDED, "cluster %s has been used and is not suspended; run perdure cluster suspend %s first", name, name)
	}
	if err := l.t.Reach(ctx, store.Level(l.manifest.Level), "the saved state", l.open.GetDryRun()); err != nil || l.open.GetDryRun() {
		return err
	}
	if err := l.prepareIDs(ctx); err != nil {
		return err
	}
	return l.begin(ctx, suspended)
}

// look chooses the id of the load. It returns an error if the load is impossible, and
// sets before if the same load was committed last. If the client named the load, it can
// ask at any time. A derived id matches the last load only until the cluster is
// resumed, because after that the pending messages change.
func (l *loading) look(m *store.Machine) error {
	if err := l.assign(m); err != nil {
		return err
	}
	last := m.LastLoad()
	before, resumed := m.LoadBefore()
	unchanged := l.unchanged(m)
	l.load = l.open.GetLoad()
	switch again := l.derive(before); {
	case l.load == 0 && last != 0 && again == last && !resumed && unchanged == nil:
		l.load = again
	case l.load == 0:
		l.load = l.derive(last)
	case l.load == last && unchanged != nil:
		return unchanged
	}
	if l.before = l.load == last; l.before {
		l.resumed = resumed
		return nil
	}
	l.floor = l.restoreFloor(m)
	return l.fit(m)
}

// unchanged returns an error that names a store which was used since this state was
// loaded into it.
func (l *loading) unchanged(m *store.Machine) error {
	for i, from := range l.manifest.Stores {
		st, ok := m.Store(l.targets[i].Store)
		last := st.LastID()
		replaced := last.Counter() == 0 && last.Epoch() > message.ID(from.LastID).Epoch()
		if !ok || uint64(last) != uint64(from.LastID) && !replaced {
			return fault.Newf(perdurepb.Reason_REASON_NOT_EMPTY, "this state was loaded into cluster %s before, and store %q has been used since: it is not loaded again", l.t.Cluster.Name, l.names[i])
		}
	}
	return nil
}

// elsewhere reports whether another client, which loads the same file at the same time,
// has committed the load that ended here with err.
func (l *loading) elsewhere(ctx context.Context, err error) bool {
	if ctx.Err() != nil || fault.Of(err).Reason != perdurepb.Reason_REASON_NO_SUCH_LOAD {
		return false
	}
	var last uint64
	if l.t.Do(ctx, func(svc *service.Core) { last = svc.LastLoad() }) != nil {
		return false
	}
	l.before = last == l.load
	return l.before
}

// assign finds the target store for each store of the file.
func (l *loading) assign(m *store.Machine) error {
	rename := l.open.GetRename()
	used := map[string]string{}
	var stores []string
	m.Stores(func(st store.Store) bool {
		stores = append(stores, st.Name())
		return true
	})
	for _, from := range l.manifest.Stores {
		name := from.Name
		if _, listed := m.StoreByName(name); !listed && realm.IsBuiltinLetters(name) { // it has the name of the saved cluster
			name = realm.BuiltinLetters(l.t.Cluster.Name)
		}
		if to, ok := rename[from.Name]; ok {
			name = to
		}
		to, ok := m.StoreByName(name)
		switch {
		case !ok:
			return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "cluster %s has no store %q%s; --map %s=STORE loads it under another name, --store leaves it out", l.t.Cluster.Name, name, fault.Suggest(name, stores), from.Name)
		case used[name] != "":
			return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "stores %q and %q of the file would both become %q", used[name], from.Name, name)
		}
		used[name] = from.Name
		l.targets = append(l.targets, store.TargetOf(l.manifest, from.Name, to.ID(), l.lineage(m, &from, to)))
		l.names = append(l.names, name)
	}
	for from := range rename {
		if !slices.ContainsFunc(l.manifest.Stores, func(s statefile.StoreSummary) bool { return s.Name == from }) {
			return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the file has no store %q to be called %q", from, rename[from])
		}
	}
	return nil
}

// fit returns an error if a store cannot take the state in the file. It also finds out
// whether any target store has content that would be replaced. If none has, the load
// must not replace content that is added later, because the operator has not seen it. A
// caller that resumes the load gets the same result.
func (l *loading) fit(m *store.Machine) error {
	if l.t.Loadable != nil {
		if err := l.t.Loadable(m, l.names, l.manifest); err != nil {
			return err
		}
	}
	durables := map[uint32][]*statefile.Durable{} // by store
	for i := range l.durables {
		d := &l.durables[i]
		durables[d.Store] = append(durables[d.Store], d)
	}
	for i, name := range l.names {
		to, _ := m.StoreByName(name) // assign has checked that it exists
		if l.replace = l.replace || !to.Untouched(); l.replace && !l.open.GetReplace() {
			return fault.Newf(perdurepb.Reason_REASON_NOT_EMPTY,
				"store %q of cluster %s has been used; --replace deletes its messages, and puts the saved one in its place", name, l.t.Cluster.Name)
		}
		for _, saved := range durables[uint32(i)] {
			if why := to.Misfit(saved, max(m.Level(), store.Level(l.manifest.Level))); why != "" {
				return fault.Newf(perdurepb.Reason_REASON_LOAD_REFUSED, "%s: the definition of cluster %s must be as it was when the state was saved", why, l.t.Cluster.Name)
			}
		}
	}
	return nil
}

// derive computes the id of a load from the file, its target stores and the load that
// was committed last. So a client that loads the same file again resumes an interrupted
// load.
func (l *loading) derive(last uint64) uint64 {
	h := sha256.New()
	fmt.Fprintf(h, "perdure load %x %d %016x %v", l.file, l.t.Cluster.ID, last, l.open.GetReplace())
	for _, t := range l.targets {
		fmt.Fprintf(h, " %q %d", t.Name, t.Store)
	}
	return max(1, binary.LittleEndian.Uint64(h.Sum(nil)))
}

// begin begins the load, or finds out how far an interrupted one has come. An unused
// cluster is suspended first; the cluster refuses that if it has been used meanwhile.
// So a client that repeats the load after a server died never replaces confirmed
// messages.
func (l *loading) begin(ctx context.Context, suspended bool) error {
	if !suspended {
		r, err := l.t.Propose(ctx, store.AppendSuspendUnused(nil, int64(l.t.Cluster.Tuning.SuspendGrace)))
		if err != nil {
			return err
		}
		l.suspended = r.Code == store.OK
		if !l.suspended {
			return l.refused(r)
		}
	}
	err := l.propose(ctx)
	if err == nil || !l.suspended || errors.Is(err, context.Canceled) {
		return err
	}
	if e := l.t.carryOut(ctx, store.AppendResume(nil)); e != nil {
		l.s.options.Logger.Warn("cluster stays suspended: its load did not begin", "cluster", l.t.Cluster.Name, "err", e)
	}
	return err
}

func (l *loading) propose(ctx context.Context) error {
	if _, err := l.t.AwaitQuiet(ctx); err != nil {
		return err
	}
	r, err := l.t.Propose(ctx, store.AppendLoadBegin(nil, &statepb.LoadBegin{
		Load: l.load, StateHash: l.manifest.StateHash, LastSession: l.manifest.LastSession, Time: l.manifest.Time, LastToken: l.manifest.LastToken,
		Replace: l.replace, Stores: l.targets,
	}))
	switch {
	case err != nil:
		return err
	case r.Code != store.OK:
		return l.refused(r)
	}
	l.next = r.Last
	l.s.options.Logger.Info("state is being loaded", "cluster", l.t.Cluster.Name, "load", loadName(l.load), "from_part", l.next)
	return nil
}

// refused translates the result of a load command into an error for the client.
func (l *loading) refused(r store.Result) *fault.Fault {
	f := fault.OfResult(r)
	name := l.t.Cluster.Name
	switch r.Code {
	case store.Loading:
		f.Text = fmt.Sprintf("another file, or this one with other flags, is being loaded into cluster %s: repeat that command, or end it with perdure cluster load %s --abort", name, name)
	case store.NotEmpty:
		if !l.replace && l.open.GetReplace() {
			f.Text += fmt.Sprintf("; cluster %s has just been used: run perdure cluster suspend %[1]s first", name)
			break
		}
		f.Text += "; --replace deletes its messages, and puts the saved one in its place"
	case store.NoSuchLoad:
		f.Text = fmt.Sprintf("another client has ended the load into cluster %s", name)
	case store.SequenceGap:
		f = fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "a part of the state was not received: %s", r.Detail)
	}
	return f
}

// abort ends the load that is under way.
func (l *loading) abort(ctx context.Context) error {
	var load uint64
	if err := l.t.Do(ctx, func(svc *service.Core) { load, _ = svc.Load() }); err != nil {
		return err
	}
	if load == 0 {
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_LOAD, "nothing is being loaded into cluster %s", l.t.Cluster.Name)
	}
	err := l.t.carryOut(ctx, store.AppendLoadAbort(nil, load))
	if err == nil {
		l.s.options.Logger.Info("load aborted", "cluster", l.t.Cluster.Name, "load", loadName(load))
	}
	return err
}

// loaded returns the final answer to the client.
func (l *loading) loaded() *perdurepb.StateLoaded {
	_, messages, _, _ := l.manifest.Totals()
	out := &perdurepb.StateLoaded{StateHash: l.manifest.StateHash, Bytes: uint64(l.file.size), Messages: messages, Before: l.before, Resumed: l.resumed}
	for i, from := range l.manifest.Stores {
		st := &perdurepb.StoreLoaded{From: from.Name, Messages: from.Messages, Durables: uint64(len(from.Durables))}
		if len(l.names) > i {
			st.Name = l.names[i]
		}
		for _, d := range from.Durables {
			st.Pending += d.Pending
		}
		out.Stores = append(out.Stores, st)
	}
	return out
}

// replicate reads the file again and replicates its blocks, then commits.
func (l *loading) replicate(ctx context.Context) error {
	l.in.rewind()
	r, err := statefile.NewReader(l.in)
	if err != nil {
		return l.altered(ctx, err)
	}
	w := partWindow{l: l}
	var parts uint64
	for ; ; parts++ {
		b, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return l.altered(ctx, errors.Join(err, w.drain(ctx)))
		}
		if err := w.put(ctx, parts, b); err != nil {
			return err
		}
	}
	if err := w.drain(ctx); err != nil {
		return err
	}
	if l.in.mark() != l.file {
		return l.altered(ctx, errChanged)
	}
	if err := l.checkPeak(ctx); err != nil {
		return err
	}
	ahead := l.manifest.Level < cluster.LevelSteady && l.manifest.Time > l.t.Group.Wall()+int64(cluster.MostTimeError)
	result, err := l.t.Propose(ctx, store.AppendLoadCommitOf(nil, &statepb.LoadCommit{Load: l.load, Parts: parts, Ahead: ahead, Floor: l.floor}))
	if err == nil && result.Code != store.OK {
		err = l.refused(result)
	}
	return err
}

// errChanged means that the second transfer brought a valid file, but not the same one.
var errChanged = fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the client sent two different files; both transfers of a load must send the same file")

// altered handles an error of the second transfer. If the file differs from the one
// that was verified, it aborts the load. If the client has disconnected, the load
// stays, so that the client can resume it.
func (l *loading) altered(ctx context.Context, err error) error {
	var wrong *statefile.Error
	if errors.As(err, &wrong) || errors.Is(err, errChanged) {
		if e := l.t.carryOut(ctx, store.AppendLoadAbort(nil, l.load)); e != nil {
			l.s.options.Logger.Warn("load not aborted", "cluster", l.t.Cluster.Name, "err", e)
		}
	}
	return err
}
