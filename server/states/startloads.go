package states

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// StartLoads loads saved states into clusters that begin. When this server leads an unused
// cluster and was started with --load, it loads the newest saved state that any of the
// cluster's servers has. If a cluster was formed again from a saved state, it loads that
// state. Until then it refuses the cluster's clients.
//
// Only the leader decides, and only by the state of the cluster. So the state is loaded
// once, whichever servers were started with --load. If the leader stops meanwhile, the
// next one continues.
type StartLoads struct {
	s          *States
	options    StartOptions
	candidates *candidates

	mu       sync.Mutex
	clusters map[uint64]*decision
	own      map[string]savedHere // by file

	lookedAtStop sync.Map // has the ids of clusters; see lookAtStop
}

// decision is how far this server has decided whether to load a state into a cluster.
type decision struct {
	epoch   uint16 // of the cluster
	decided bool
	busy    bool // a goroutine is deciding
	passed  int  // how often leadership was offered to a server with a newer file
	failed  error
	// suspended reports whether the cluster is suspended. It is set with failed.
	suspended func() bool
}

// stuck reports whether the load has failed, and the operator has neither loaded a state nor resumed
// the cluster since.
func (x *decision) stuck() bool {
	if x.failed != nil && x.decided && !x.suspended() {
		x.failed = nil
	}
	return x.failed != nil
}

// maxPasses is how often leadership is offered to a server that does not take it.
const maxPasses = 5

// passTime bounds one such offer.
const passTime = 2 * time.Second

// StartOptions are what a server gives to its [StartLoads].
type StartOptions struct {
	// Go runs f on a goroutine that the server joins after it has ended the context of
	// [StartLoads.Look].
	Go func(f func())
	// Stopping reports whether the server is stopping. Then it reads no more files.
	Stopping func() bool
	// All says that the server was started with --load.
	All bool
	// AskSaved returns what [StartLoads.OnSaved] returns on another server.
	AskSaved func(ctx context.Context, server uint64, body []byte) ([]byte, error)
	// TellLoaded calls [StartLoads.OnLoaded] on another server.
	TellLoaded func(ctx context.Context, server uint64, body []byte) error
}

// NewStartLoads returns the StartLoads of a server.
func NewStartLoads(s *States, o StartOptions) *StartLoads {
	s.starts = &StartLoads{s: s, options: o, candidates: newCandidates(), clusters: map[uint64]*decision{}, own: map[string]savedHere{}}
	return s.starts
}

// of returns the record of a cluster. The caller holds the lock.
func (l *StartLoads) of(c *catalog.ClusterView) *decision {
	x := l.clusters[c.ID]
	if x == nil || x.epoch != c.Epoch {
		x = &decision{epoch: c.Epoch}
		l.clusters[c.ID] = x
	}
	return x
}

// Refuses returns the error for a cluster's clients until it is decided whether a saved
// state is loaded, and while the cluster is suspended because that has failed. Otherwise it returns nil.
func (l *StartLoads) Refuses(c *catalog.ClusterView) *fault.Fault {
	if !l.concerns(c) {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch x := l.of(c); {
	case x.stuck(): // the usual error of a suspended cluster advises to resume it
		return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "cluster %s is suspended: %s", c.Name, x.why())
	case x.decided:
		return nil
	}
	if c.StateHash != "" {
		return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "cluster %s was formed again, and server %s is loading its saved state", c.Name, l.s.options.Server)
	}
	return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "server %s was started with --load, and is looking for a saved state of cluster %s", l.s.options.Server, c.Name)
}

// expects reports whether an unused cluster may still get a saved state. A follower does not know
// what the leader has decided. It expects the state with which an epoch begins; with careful, also
// that of --load.
func (l *StartLoads) expects(t *Target, careful bool) bool {
	switch {
	case !l.concerns(t.Cluster):
		return false
	case !t.Group.Leads():
		return careful || t.Cluster.StateHash != ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.of(t.Cluster)
	return !x.decided || x.stuck()
}

// concerns reports whether a cluster may begin with a saved state.
func (l *StartLoads) concerns(c *catalog.ClusterView) bool {
	return c != nil && (l.options.All || c.StateHash != "")
}

// Look starts to decide for the cluster of a service that runs here, if that service
// leads. It does not wait for the decision.
func (l *StartLoads) Look(ctx context.Context, t *Target) {
	switch {
	case t.Cluster == nil, !t.Group.Leads():
	case !l.concerns(t.Cluster):
		l.lookAtStop(ctx, t)
	case l.take(t.Cluster):
		l.options.Go(func() { l.give(t.Cluster, l.decide(ctx, t)) })
	}
}

// take reports whether the caller must decide now.
func (l *StartLoads) take(c *catalog.ClusterView) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.of(c)
	if x.decided || x.busy {
		return false
	}
	x.busy = true
	return true
}

func (l *StartLoads) give(c *catalog.ClusterView, decided bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.of(c)
	x.busy, x.decided = false, decided
}

// decide reports whether the decision is final. If not, the next call of Look tries
// again.
func (l *StartLoads) decide(ctx context.Context, t *Target) bool {
	log := l.s.options.Logger.With("cluster", t.Cluster.Name)
	err := l.load(ctx, t)
	switch {
	case err == nil:
		l.fail(t, nil)
		return true
	case ctx.Err() != nil, errors.Is(err, errLookAgain), passing(err):
		log.Debug("a saved state is looked for again", "err", err)
		return false
	}
	// Suspend the cluster: no messages may be published where the state is to be
	// loaded.
	l.fail(t, err)
	l.s.options.Events.AddRarely(eventlog.LoadFailed, t.Cluster.Name, t.Cluster.Name, "cluster %s takes no clients: %v", t.Cluster.Name, err)
	if e := t.carryOut(ctx, store.AppendSuspend(nil, int64(t.Cluster.Tuning.SuspendGrace))); e != nil {
		log.Error("saved state not loaded; the cluster takes no clients", "err", errors.Join(err, e))
		return false
	}
	log.Error("saved state not loaded; the cluster is empty and suspended: remove the cause and load the state with perdure cluster load; perdure cluster resume would start the cluster without its messages", "err", err)
	return true
}

// errLookAgain means that the decision is not possible yet.
var errLookAgain = errors.New("server: not yet")

// passing reports whether an error is temporary.
func passing(err error) bool {
	switch fault.Of(err).Reason {
	case perdurepb.Reason_REASON_NOT_LEADER, perdurepb.Reason_REASON_NO_LEADER, perdurepb.Reason_REASON_OUTCOME_UNKNOWN,
		perdurepb.Reason_REASON_OVERLOADED, perdurepb.Reason_REASON_STOPPING, perdurepb.Reason_REASON_MAY_HAVE_FORGOTTEN:
		return true
	}
	return errors.Is(err, cluster.ErrStopped)
}

// load loads the newest saved state into the cluster, if the cluster is unused and
// there is one.
func (l *StartLoads) load(ctx context.Context, t *Target) error {
	log := l.s.options.Logger.With("cluster", t.Cluster.Name)
	var revision, last uint64
	var stores []string
	untouched, suspended := true, false
	if err := t.Do(ctx, func(svc *service.Core) {
		revision, last, suspended = svc.Revision(), svc.LastLoad(), svc.Suspended()
		svc.Stores(func(st store.Store) bool {
			untouched, stores = untouched && st.Untouched(), append(stores, st.Name())
			return true
		})
	}); err != nil {
		return err
	}
	if revision == 0 {
		return errLookAgain // its stores are not deployed yet
	}
	want := t.Cluster.StateHash
	if !untouched || want != "" && last != 0 {
		return l.leave(ctx, t, l.newestSaved(t.Cluster.Name), stores, last, suspended)
	}
	found := l.choose(t.Cluster.Name)
	own := found.file
	better, bad := l.better(ctx, t, own)
	if better != 0 && l.pass(ctx, t, better) {
		return errLookAgain
	}
	if bad = append(found.bad, bad...); own == nil && len(bad) > 0 {
		return fault.Newf(perdurepb.Reason_REASON_LOAD_REFUSED, "no server has a saved state that can be loaded: %s", strings.Join(bad, "; "))
	}
	if own == nil && (better != 0 || want != "") {
		return errLookAgain // wait for that server's state instead of starting empty
	}
	if own == nil {
		log.Info("the cluster begins empty: there is no saved state of it", "dir", l.s.options.Dir)
		return nil
	}
	log.Info("saved state is loaded", "file", own.name, "hash", own.manifest.StateHash)
	for _, why := range bad {
		log.Warn("a saved state could not be loaded; an older one, or another server's, is", "why", why)
	}
	if len(stores) == 0 || len(own.manifest.Stores) == 0 {
		return l.setAside(t, own, stores) // there is nothing to load
	}
	if err := l.replicate(ctx, t, own, stores); err != nil {
		return fmt.Errorf("file %s: %w", own.name, err)
	}
	return l.finish(ctx, t, own, !t.Cluster.Suspended)
}

// leave handles a cluster that is in use: it leaves the content as it is. But if the
// content is the saved state itself, it finishes the load. That happens when the
// previous leader stopped between loading and resuming, or when the servers kept their
// data after the state was saved at their shutdown.
func (l *StartLoads) leave(ctx context.Context, t *Target, own *savedFile, stores []string, last uint64, suspended bool) error {
	log := l.s.options.Logger.With("cluster", t.Cluster.Name)
	if own == nil {
		log.Info("the cluster keeps its content: this server has no saved state of it")
		return nil
	}
	part, done, err := l.fitting(t, own, stores)
	if err != nil {
		log.Warn("a saved state is not compared with what the cluster holds", "file", own.name, "err", err)
		return nil
	}
	defer done()
	switch {
	case suspended:
		same, err := l.holds(ctx, t, part)
		if errors.Is(err, errLookAgain) || ctx.Err() != nil {
			return errors.Join(errLookAgain, err)
		} else if err != nil {
			log.Warn("a saved state is not compared with what the cluster holds", "file", own.name, "err", err)
		}
		if same {
			log.Info("the cluster holds the saved state", "file", own.name, "hash", own.manifest.StateHash)
			return l.finish(ctx, t, own, !t.Cluster.Suspended)
		}
	case last != 0 && l.loadOf(t, part) == last:
		return l.finish(ctx, t, own, false)
	}
	log.Warn("the cluster keeps its content, which is not the saved state; perdure cluster load --replace loads that state", "file", own.name, "suspended", suspended)
	return nil
}

// finish resumes the cluster if resume is set, and renames the file on every server
// that has the same state.
func (l *StartLoads) finish(ctx context.Context, t *Target, own *savedFile, resume bool) error {
	if resume {
		if err := t.carryOut(ctx, store.AppendResume(nil)); err != nil {
			return err
		}
		l.s.options.Logger.Info("cluster resumed with its saved state", "cluster", t.Cluster.Name, "hash", own.manifest.StateHash)
	}
	m := loadedState{Cluster: t.Cluster.Name, Hash: own.manifest.StateHash}
	if t.Cluster.StateHash == "" || l.s.savesInto(t.Cluster.Name, own.name) { // else older files stay: nobody asked for them
		m.savedAt = own.age().savedAt
	}
	l.s.markOlder(m)
	for _, svc := range t.Cluster.Present() {
		if svc.ServerName != l.s.options.Server {
			l.options.Go(func() { l.tell(ctx, svc.ServerID, m) })
		}
	}
	return nil
}

// replicate loads a file in the same way as a client does. It first sets aside the stores of the file
// that are not among those of the cluster.
func (l *StartLoads) replicate(ctx context.Context, t *Target, f *savedFile, stores []string) error {
	part, done, err := l.fitting(t, f, stores)
	if err != nil {
		return err
	}
	defer done()
	if part != f {
		if err := l.setAside(t, f, stores); err != nil {
			return err
		}
	}
	file, err := l.s.dir.read(part.name)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it was only read
	return l.s.loadFile(ctx, t, file, &perdurepb.LoadOpen{Cluster: t.Cluster.Name}, nil)
}

// pass hands leadership to a replica whose server has a newer state. It reports whether
// the decision must be made again, on either server.
func (l *StartLoads) pass(ctx context.Context, t *Target, replica uint64) bool {
	l.mu.Lock()
	x := l.of(t.Cluster)
	x.passed++
	again := x.passed <= maxPasses
	l.mu.Unlock()
	if !again {
		l.s.options.Logger.Warn("another server has a newer saved state, and does not come to lead", "cluster", t.Cluster.Name)
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, passTime)
	defer cancel()
	if err := t.Group.HandOver(ctx, map[uint64]int{replica: 1}); err != nil {
		l.s.options.Logger.Info("leadership not handed over to the server with a newer saved state", "cluster", t.Cluster.Name, "err", err)
	}
	return true
}

// Why returns why the saved state of a cluster was not loaded. It returns "" if it was
// loaded, or if this server has not tried.
func (l *StartLoads) Why(c *catalog.ClusterView) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if x := l.of(c); x.stuck() {
		return x.why()
	}
	return ""
}

func (x *decision) why() string {
	return "its saved state was not loaded: " + fault.Of(x.failed).Text + "; the cluster is empty: remove the cause and load the state with perdure cluster load; perdure cluster resume would start the cluster without its messages"
}

// fail records why the saved state of a cluster is not loaded, or that there is no such
// reason.
func (l *StartLoads) fail(t *Target, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.of(t.Cluster)
	x.failed, x.suspended = err, t.Suspended
}
