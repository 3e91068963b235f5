package states

import (
	"context"
	"log/slog"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/memory"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

const (
	// maxSaves bounds the states that are saved concurrently; further ones wait. Each
	// takes the memory of another state machine. The server's own backups, of which one
	// runs at a time, are not counted.
	maxSaves = 4
	// maxLoads bounds the concurrent loads. Each keeps in memory what its file says
	// about durables. Further ones are refused.
	maxLoads = 8
)

// Options are what a server gives to its [States].
type Options struct {
	Memory *memory.Guard // may be nil
	Server string        // its name
	Dir    string        // the state directory, which is created when it is first used
	LogDir string        // a directory on the disk of the server's log
	Logger *slog.Logger
	Events *eventlog.Ring // gets saves, loads and failed backups; nil keeps none

	// Realm returns the newest view of the realm, and a channel that is closed when it
	// changes.
	Realm func() (*catalog.View, <-chan struct{})
	// Register registers a call, which the server ends with an error when it stops.
	Register func(end func(error)) (release func(), err error)
	// Go runs part of a call on a goroutine that the server joins. A panic in f does not
	// end the process.
	Go func(f func())
	// Appended returns a number that changes when the server appends to a log. If it is nil, saves never rest.
	Appended func() uint64
}

// States saves and loads the states of the services on one server. Its methods may be
// called concurrently.
type States struct {
	options Options
	dir     directory

	backupTimes backupTimes
	starts      *StartLoads // set by NewStartLoads, before the first save

	// Saves has one place for each state that clients save at a time.
	Saves chan struct{}
	// Loads has one place for each state that clients load at a time.
	Loads chan struct{}
	// ReadPatience is how long a client may leave sent data unread. Tests shorten it.
	ReadPatience time.Duration
	// SendPatience is how long a client may send nothing while the server waits for the
	// file. Tests shorten it.
	SendPatience time.Duration
}

// New returns the States of a server.
func New(o Options) *States {
	if o.Events == nil {
		o.Events = new(eventlog.Ring)
	}
	return &States{
		options: o, dir: directory{server: o.Server, path: o.Dir, logger: o.Logger},
		Saves: make(chan struct{}, maxSaves), Loads: make(chan struct{}, maxLoads),
		ReadPatience: readPatience, SendPatience: sendPatience,
	}
}

// Target is the service on this server that is saved, or that leads the cluster into
// which a state is loaded.
type Target struct {
	Cluster *catalog.ClusterView
	Service string // its name
	Replica uint64
	Group   *cluster.Group

	// Do runs f on the loop of the group.
	Do func(ctx context.Context, f func(*service.Core)) error
	// Propose replicates a rare command and waits for its result, which may be a refusal.
	Propose func(ctx context.Context, command []byte) (store.Result, error)
	// AwaitQuiet waits until all deliveries of a suspended cluster are settled or taken
	// back.
	AwaitQuiet func(ctx context.Context) (recalled uint64, err error)
	// Suspended reports whether the service has applied that its cluster is suspended.
	Suspended func() bool
	// Reach raises the cluster's level, unless it has that level. what names the thing that needs it. With
	// dry set it only finds out whether that is possible.
	Reach func(ctx context.Context, level store.Level, what string, dry bool) error
	// Reserve has the realm record the epochs to which a load takes its stores, which are in the order of the file. floor is that of the LoadCommit.
	Reserve func(ctx context.Context, file *statefile.Manifest, stores []*statepb.LoadTarget, floor uint32) error
	// Loadable, if not nil, returns why the stores of a file may not replace those with some names. It runs on the loop of the group.
	Loadable func(m *store.Machine, names []string, file *statefile.Manifest) error
	// Ending, if not nil, is the place of a cluster whose epoch ends. A saved state then has the lineages at any level.
	Ending *store.Place
	// Term, if not 0, replaces that of the state in the manifest.
	Term uint64
	// Admit returns why the cluster has no room for the next part of a load, or nil.
	Admit func() *fault.Fault
	// Hung, if not nil, returns a refusal once the disk hangs and another server can take the call. It ends a save.
	Hung func() *fault.Fault
	// MustLoad reports whether the cluster cannot continue without the load. Lack of memory then does not end it.
	MustLoad func() bool
	// LacksMemory returns why a member has no room for the commit of the load under way, or "". It comes with MustLoad.
	LacksMemory func(ctx context.Context) (string, error)
	// Arriving returns the name of a store whose data is still being copied from another part
	// of the cluster, or "". It looks at these stores; without names, at all.
	Arriving func(ctx context.Context, stores []string) string

	// Definition, if not nil, is the command that deploys the revision which a save asks for.
	Definition []byte
	// Doubt says why that revision may not be the newest one.
	Doubt string
}

// carryOut replicates a rare command. It returns an error if the result is not OK.
func (t *Target) carryOut(ctx context.Context, command []byte) error {
	r, err := t.Propose(ctx, command)
	if err == nil && r.Code != store.OK {
		return fault.OfResult(r)
	}
	return err
}
