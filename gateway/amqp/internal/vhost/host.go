package vhost

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// pause is the time between two tries of work in the background.
const pause = 500 * time.Millisecond

// Options name a virtual host and its gateway.
type Options struct {
	Name                        string
	Messages, Topology, Letters string // the stores, and their endpoints
	Server                      string
	Logger                      *slog.Logger
	// JoinGroup makes the host join the group of gateways. Without it, the host does no upkeep, as in a command.
	JoinGroup bool
	// Lost, if set, learns that the gateway has lost its consumers and exclusive queues. It must not block.
	Lost func()
	// IsOpen, if set, reports whether the gateway's connection with a number exists, and has not begun to close.
	IsOpen func(connection int64) bool
	// Stopping, if set, reports whether the gateway closes its connections because the server stops. It must not block.
	Stopping func() bool
	// Unrouted, if set, learns of each delayed message that is dropped, because it is due and has no route. It must not block.
	Unrouted func(exchange, key string)
	// ShortOfMemory is [topology.Topology.ShortOfMemory].
	ShortOfMemory func() (short bool, limit uint64)
	// HasFullDisks is [topology.Topology.HasFullDisks].
	HasFullDisks func() bool
}

// Host is a virtual host as one gateway sees it. Many goroutines may use it at once.
// Its methods wait for the cluster as long as the client retries, or until Close.
type Host struct {
	Options
	// Moved and Dropped count the dead letters that this gateway has routed to some queue, and to none.
	Moved, Dropped atomic.Uint64

	c        *client.Client
	m        *client.Map
	ctx      context.Context
	stop     context.CancelFunc
	running  sync.WaitGroup
	ids      atomic.Uint64
	self     atomic.Pointer[string] // the id of the gateway; it changes under view
	sweepNow chan struct{}          // wakes the sweeper
	recheck  atomic.Bool            // a queue may lack its durable

	inBuffers  atomic.Pointer[map[string]bool] // the ids of the queues that dead-letter buffers name; nil unless the dead-letter worker knows them
	delayedFor atomic.Pointer[string]          // the value of self at the last success of EnsureDelayed
	unreadable atomic.Pointer[error]           // see Unreadable; only follow changes it
	group      atomic.Pointer[client.Group]    // the gateway's last membership, or nil
	probed     chan time.Time                  // has the time of the last probe of awaitCluster, except while a caller has its turn

	view struct {
		sync.RWMutex
		*topology.Topology
		version  client.Version // of the head
		head     string
		routes   message.ID    // the revision of topology.RoutesKey, or 0
		reroutes uint64        // rises with each change of a queue, an exchange, a binding or a policy
		known    bool          // the first snapshot has come
		advanced chan struct{} // closed at the next head
		watchers map[string]map[*func()]struct{}
	}
	barrier readBarrier
	changes changes

	waitlist *waitlist
}

// Open begins to follow a virtual host. It runs until ctx ends, or until Close.
func Open(ctx context.Context, c *client.Client, o Options) (*Host, error) {
	m, err := c.Map(ctx, o.Topology, realm.TopologyDurable, client.MustExist())
	if err != nil {
		return nil, err
	}
	h := &Host{Options: o, c: c, m: m, sweepNow: make(chan struct{}, 1), probed: make(chan time.Time, 1)}
	h.probed <- time.Time{}
	h.self.Store(new(randomID()))
	h.changes.commit = h.commit
	h.waitlist = newWaitlist()
	h.ctx, h.stop = context.WithCancel(ctx)
	h.view.Topology, h.view.advanced, h.view.watchers = topology.New(o.Name), make(chan struct{}), map[string]map[*func()]struct{}{}
	h.view.ShortOfMemory, h.view.HasFullDisks = o.ShortOfMemory, o.HasFullDisks
	h.repeat("follow the topology", h.follow)
	if o.JoinGroup {
		h.repeat("keep the virtual host", h.runMember)
	}
	if o.IsOpen != nil {
		h.repeat("answer other servers", h.answerPings)
	}
	return h, nil
}

// Close stops the host. The sweeper of another gateway removes what this one owns.
func (h *Host) Close() {
	h.changes.Lock() // no goroutine begins afterwards
	h.stop()
	h.changes.Unlock()
	h.running.Wait()
}

// randomID returns 51 random bits as text.
func randomID() string { return queuename.GatewayID(rand.Uint64()) }

// Self returns the present id of the gateway.
func (h *Host) Self() string { return *h.self.Load() }

// NewID returns an id for an entry.
func (h *Host) NewID() string { return h.idOf(h.Self()) }

func (h *Host) idOf(gateway string) string {
	return queuename.ID(gateway, strconv.FormatUint(h.ids.Add(1), 36))
}

// repeat runs work in the background until it succeeds, or the host is closed.
func (h *Host) repeat(what string, work func() error) {
	h.changes.Lock()
	defer h.changes.Unlock()
	if h.ctx.Err() != nil {
		return
	}
	h.running.Go(func() {
		for last := ""; ; {
			err := work()
			if err == nil || h.sleep(pause) != nil {
				return
			}
			h.warn(what, err, &last)
		}
	})
}

// warn logs an error of work in the background, unless it is the last one again.
func (h *Host) warn(work string, err error, last *string) {
	if err != nil && h.ctx.Err() == nil && err.Error() != *last {
		*last = err.Error()
		h.Logger.Warn("AMQP: work for a virtual host has failed, and is tried again",
			slog.String("vhost", h.Name), slog.String("work", work), slog.Any("err", err))
	}
}

func (h *Host) sleep(d time.Duration) error {
	select {
	case <-time.After(d):
	case <-h.ctx.Done():
	}
	return h.ctx.Err()
}
