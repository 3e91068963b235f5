package transfer

import (
	"context"
	"slices"
	"sync"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// Options are what a Transfer needs.
type Options struct {
	Process        *process.Process
	Engines        *datadir.Engines
	Streams        *streaming.Streams
	Peers          *peers.Peers
	Realm          *realmnode.Node
	Services       *hosted.Table
	Finder         *route.Finder
	States         *states.States
	StartLoads     *states.StartLoads
	WakeReconciler process.Signal
}

// Transfer moves states. Its methods may be called concurrently.
type Transfer struct {
	Options
	CopyingStores process.Busy[uint64] // by the id of the store
	copyFailures  sync.Map             // likewise: why the last attempt failed
	ending        process.Busy[uint64] // by the id of the part whose moves are ended
	tidied        int                  // 1 + how many stores were moving when Tidy last looked
}

// New returns a Transfer that answers other servers.
func New(o Options) *Transfer {
	tr := &Transfer{Options: o}
	tr.serveCalls()
	return tr
}

// NewStartLoads returns what loads saved states into clusters that begin. all is the flag --load.
func NewStartLoads(pr *process.Process, ps *peers.Peers, saved *states.States, all bool) *states.StartLoads {
	return states.NewStartLoads(saved, states.StartOptions{
		Go: pr.Go, Stopping: pr.Stopping, All: all,
		AskSaved: func(ctx context.Context, server uint64, body []byte) ([]byte, error) {
			return savedCall.Ask(ctx, ps, server, body)
		},
		TellLoaded: func(ctx context.Context, server uint64, body []byte) error {
			_, err := loadedCall.Ask(ctx, ps, server, body)
			return err
		},
	})
}

// StateTarget returns a running service of a cluster as package states needs it.
func (tr *Transfer) StateTarget(c *catalog.ClusterView, h *hosted.Member) *states.Target {
	t := tr.Finder.TargetOf(c, h)
	must := func() bool { return c.StateHash != "" || tr.StartLoads.Refuses(c) != nil } // nobody can drain the cluster before this load ends
	return &states.Target{
		Cluster: c, Service: h.Name, Replica: h.Seat, Group: h.Group, MustLoad: must,
		Do: t.Do, AwaitQuiet: t.AwaitQuiet, Suspended: h.Suspended.Load,
		Propose: func(ctx context.Context, command []byte) (store.Result, error) {
			return submit.One[store.Result](ctx, h.Group, command)
		},
		LacksMemory: func(ctx context.Context) (string, error) { return tr.lacksMemory(ctx, t) },
		Reserve: func(ctx context.Context, file *statefile.Manifest, stores []*statepb.LoadTarget, floor uint32) error {
			return tr.reserveEpochs(ctx, t, file, stores, floor)
		},
		Reach: func(ctx context.Context, level store.Level, what string, dry bool) error {
			if !dry {
				return t.ReachLevel(ctx, level, what)
			}
			if f := tr.Realm.RefusesLevel(ctx, uint32(level), what); f != nil {
				return f
			}
			return nil
		},
		Admit: func() *fault.Fault {
			if must() {
				return t.Admit(route.RequiredLoad)
			}
			return t.Admit(route.Load)
		},
		Arriving: func(ctx context.Context, stores []string) string { return tr.firstArriving(ctx, c, h, stores) },
	}
}

// firstArriving implements [states.Target.Arriving].
func (tr *Transfer) firstArriving(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, stores []string) string {
	survey := tr.Survey()
	for i := range c.Stores {
		st := &c.Stores[i]
		if len(stores) > 0 && !slices.Contains(stores, st.Name) || tr.Services.Arrived(ctx, h, st) {
			continue
		}
		// Only the leader knows that a store has arrived if it was never used.
		if arrived, _ := survey.HasArrived(ctx, c, st); !arrived {
			return st.Name
		}
	}
	return ""
}

// Stop stops a service because its server stops. The next start may then continue with its saved state.
func (tr *Transfer) Stop(h *hosted.Member) {
	err := h.Group.Close() // the reason was logged when it stopped
	if err != nil {
		return
	}
	if h.Durability == realm.Memory {
		tr.States.NoteFinal(h.Known, h.Name, h.Replica, h.Core.Machine)
		return
	}
	select {
	case <-tr.Process.StopAsked():
		tr.StartLoads.NoteStopped(h.Known, h.Name, h.Core.Machine)
	default:
	}
}

// RunBackups makes the scheduled backups of the services on this server.
func (tr *Transfer) RunBackups(ctx context.Context) {
	tr.States.RunBackups(ctx, func(c *catalog.ClusterView, replica uint64) *states.Target {
		if h := tr.Services.Find(c.ID, replica); h != nil && h.Running() {
			return tr.StateTarget(c, h)
		}
		return nil
	})
}

// The calls that concern states. Package states encodes the first two.
const (
	savedCall     = peers.Call[[]byte, []byte](peers.CallSaved)
	loadedCall    = peers.Call[[]byte, peers.None](peers.CallLoaded)
	pieceCall     = peers.Call[statePiece, []byte](peers.CallStatePiece)
	storeMoveCall = peers.Call[MoveQuestion, moveAnswer](peers.CallStoreMove)
)

func (tr *Transfer) serveCalls() {
	savedCall.Serve(tr.Peers, func(_ context.Context, body []byte) ([]byte, error) { return tr.StartLoads.OnSaved(body) })
	loadedCall.Serve(tr.Peers, func(_ context.Context, body []byte) (peers.None, error) {
		return peers.None{}, tr.StartLoads.OnLoaded(body)
	})
	peakCall.Serve(tr.Peers, tr.judgePeak)
	pieceCall.Serve(tr.Peers, func(_ context.Context, m statePiece) ([]byte, error) { return tr.States.Piece(m.File, m.Offset) })
	storeMoveCall.Serve(tr.Peers, func(ctx context.Context, m MoveQuestion) (moveAnswer, error) { return tr.answerMove(ctx, m), nil })
}

// FetchState copies a state file of another server into the state directory, under the name as.
func (tr *Transfer) FetchState(ctx context.Context, server uint64, file, hash, as string) error {
	return tr.States.Fetch(ctx, as, hash, func(ctx context.Context, offset int64) ([]byte, error) {
		return pieceCall.Ask(ctx, tr.Peers, server, statePiece{file, offset})
	})
}

// statePiece asks for the bytes of a state file from an offset.
type statePiece struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
}
