package process

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/fitness"
	"github.com/perdure/perdure/server/internal/base/loglimit"
	"github.com/perdure/perdure/server/internal/base/memory"
)

// Process is one run of a server. Its methods may be called concurrently.
type Process struct {
	Name        string
	Incarnation uint64 // random; it tells this run from others
	Began       time.Time
	ID          atomic.Uint64 // that the realm assigned; 0 until the server is registered

	Logger, ClientLog, PeerLog *slog.Logger
	Levels                     *loglevel.Levels
	Events                     *eventlog.Ring
	Panics                     atomic.Uint64 // while serving clients
	Memory                     memory.Guard
	Fitness                    fitness.Board

	ids          atomic.Uint64
	stops, hasty atomic.Bool
	asked        chan struct{} // closed when a client asks the server to stop
	asking       sync.Once

	running context.Context // ends in Join
	cancel  context.CancelFunc
	wg      sync.WaitGroup // goroutines that run until the server stops
	helpers spawned        // goroutines of streams
}

// New begins a process. levels is a specification of log levels, or empty. Components that it does not name
// have the level of logger.
func New(ctx context.Context, name string, logger *slog.Logger, levels string) (*Process, error) {
	var start loglevel.Spec
	if levels != "" {
		var err error
		if start, err = loglevel.Parse(levels); err != nil {
			return nil, fmt.Errorf("log_level: %w", err)
		}
	}
	pr := &Process{Name: name, Incarnation: Random64(), Began: time.Now(), Events: new(eventlog.Ring), asked: make(chan struct{})}
	pr.ids.Store(Random64() >> 2) // the highest bit marks a lease: see store.IsLease
	pr.running, pr.cancel = context.WithCancel(context.WithoutCancel(ctx))
	pr.Levels = loglevel.New(loglimit.New(logger.Handler()), start.Own, pr.noteReverted)
	pr.Logger = pr.Levels.Logger().With("server", name)
	pr.ClientLog, pr.PeerLog = loglevel.Of(pr.Logger, loglevel.Clients), loglevel.Of(pr.Logger, loglevel.Peers)
	return pr, nil
}

// ServerID returns the id of this server, or 0.
func (pr *Process) ServerID() uint64 { return pr.ID.Load() }

// NextID returns an id for a stream. The ids start at a random number, so two processes
// hardly ever use the same id. Their highest bit is never set.
func (pr *Process) NextID() uint64 { return pr.ids.Add(1) }

// AskToStop records that a client wants the server to stop.
func (pr *Process) AskToStop() {
	pr.asking.Do(func() {
		pr.Logger.Info("a client asks the server to stop")
		close(pr.asked)
	})
}

// StopAsked returns a channel that AskToStop closes.
func (pr *Process) StopAsked() <-chan struct{} { return pr.asked }

// BeginStop records that the server stops. hasty says that it has no time to hand anything over.
func (pr *Process) BeginStop(hasty bool) {
	pr.hasty.Store(hasty)
	pr.stops.Store(true)
}

// Stopping reports whether BeginStop was called.
func (pr *Process) Stopping() bool { return pr.stops.Load() }

// Hasty reports whether the server stops without a handover.
func (pr *Process) Hasty() bool { return pr.hasty.Load() }

// StoppingFault returns the error for a request to a server that stops.
func (pr *Process) StoppingFault() *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_STOPPING, "server %s is stopping; ask another", pr.Name)
}

// Random64 draws a number that is not 0.
func Random64() uint64 {
	var b [8]byte
	for {
		_, _ = rand.Read(b[:]) // never fails (Go 1.24 and later)
		if n := binary.LittleEndian.Uint64(b[:]); n != 0 {
			return n
		}
	}
}
