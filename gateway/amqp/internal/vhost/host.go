package vhost

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
)

// The durables and keys of a virtual host.
const (
	mapName       = "topology"
	lettersName   = "letters"
	keyHead       = "head"
	keyRaisedHead = "head2" // see headKey
	keyRemoved    = "removed"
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
	// Level, if set, returns the level of the realm. It must not block.
	Level func() uint32
	// ShortOfMemory is [topology.Topology.ShortOfMemory].
	ShortOfMemory func() (short bool, limit uint64)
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
		routes   message.ID    // the revision of keyRoutes, or 0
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
	m, err := c.Map(ctx, o.Topology, mapName, client.MustExist())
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
	h.view.ShortOfMemory = o.ShortOfMemory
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
func randomID() string { return strconv.FormatUint(1<<51|rand.Uint64()>>13, 36) }

// Self returns the present id of the gateway.
func (h *Host) Self() string { return *h.self.Load() }

// NewID returns an id for an entry.
func (h *Host) NewID() string { return h.idOf(h.Self()) }

func (h *Host) idOf(gateway string) string {
	return gateway + "-" + strconv.FormatUint(h.ids.Add(1), 36)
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

// follow keeps the cache up to date. A watch yields the keys in the order of their changes, so the head ends each transaction.
func (h *Host) follow() error {
	changes, whole := topology.Changes{}, true
	understood, head := true, keyHead
	var routes message.ID
	h.waitlist.reset()
	for d, err := range h.m.Watch(h.ctx, client.WithNewSnapshots()) {
		if err != nil {
			return err
		}
		if d.NewSnapshot() {
			changes, whole, understood, routes = topology.Changes{}, true, true, 0
			head = keyHead
			h.waitlist.reset()
		}
		switch key := d.Key(); {
		case key == topology.VersionKey:
			changes[key] = string(d.Body())
			head = headKey(topology.Raised(changes[key]))
			if err := topology.CheckVersion(h.Name, changes[key]); err != nil {
				understood = false
				h.refuse(err)
			} else if !understood {
				return errors.New("the topology has a known version again, and the server must read all of it")
			}
		case !understood:
		case strings.HasPrefix(key, keyWaiting):
			h.waitlist.note(key, d.ID(), d.Deleted())
		case d.EndOfSnapshot():
			if whole && len(changes) == 0 { // the map is empty
				h.advance(changes, true, client.Version{Lineage: d.Version().Lineage}, "", 0)
				whole = false
			}
		case (key == head || key == keyRaisedHead) && d.Deleted(): // an operator has purged the map
			return errors.New("the head of the topology was deleted")
		case key == head:
			h.advance(changes, whole, d.Version(), string(d.Body()), routes)
			changes, whole = topology.Changes{}, false
		case key == keyRoutes && d.Deleted():
			routes = 0
			h.forgetRoutes()
		case key == keyRoutes:
			routes = d.Version().Revision
		case key == keyRemoved:
			for _, gone := range (wire.Value{Kind: wire.KindArray, Raw: string(d.Body())}).Texts() {
				changes[gone] = ""
			}
		default:
			changes[key] = string(d.Body()) // a deleted key has none
		}
	}
	return errors.New("the watch has ended")
}

// advance gives the cache a stored state. whole says that changes has all its keys.
func (h *Host) advance(changes topology.Changes, whole bool, version client.Version, head string, routes message.ID) {
	v := &h.view
	v.Lock()
	_, named := changes["d/"+h.Self()] // its entry may have come and gone unseen
	entered := named || v.Door(h.Self()) != nil
	if whole {
		v.Complete(changes)
	}
	var wake []func()
	left := false // a new consumer changes nothing for the others, of which a queue may have thousands
	for key, value := range changes {
		left = left || value == "" && strings.HasPrefix(key, "c/")
		if strings.HasPrefix(key, "q/") || strings.HasPrefix(key, "x/") || strings.HasPrefix(key, "b/") {
			v.reroutes++
		}
		if strings.HasPrefix(key, "p/") { // a policy may name an alternate exchange
			v.reroutes++
			h.wakeSweeper()
		}
	}
	for _, id := range v.Apply(changes) {
		if _, changed := changes["q/"+id]; changed || left {
			for f := range v.watchers[id] {
				wake = append(wake, *f)
			}
		}
		if q := v.QueueByID(id); q != nil && removedAtOnce(q) {
			h.wakeSweeper()
		}
	}
	// In another history, as after a restore, entries of this gateway may have returned or vanished.
	lost := entered && v.Door(h.Self()) == nil || v.known && whole && v.version.Lineage != version.Lineage
	if lost {
		h.self.Store(new(randomID()))
		h.wakeSweeper()
	}
	v.version, v.head, v.routes, v.known = version, head, routes, true
	h.unreadable.Store(nil)
	close(v.advanced)
	v.advanced = make(chan struct{})
	v.Unlock()
	if lost && h.Lost != nil {
		h.Lost()
	}
	for _, f := range wake {
		f()
	}
}

// View calls read with the cache, which may be outdated. read must not block, and must not call the host.
func (h *Host) View(read func(*topology.Topology)) {
	h.view.RLock()
	defer h.view.RUnlock()
	read(h.view.Topology)
}

// Read is View for a cache that has every change which was confirmed before the call. The host may call read again.
func (h *Host) Read(read func(*topology.Topology) error) error {
	return h.retryWhileLocked(func() (err error) {
		if err = h.Await(h.Ticket()); err == nil {
			h.View(func(t *topology.Topology) { err = read(t) })
		}
		return err
	})
}

// Watch calls changed whenever the entry of the queue with an id has changed, or it has lost a consumer. changed must not block.
func (h *Host) Watch(queue string, changed func()) (stop func()) {
	v := &h.view
	v.Lock()
	defer v.Unlock()
	if v.watchers[queue] == nil {
		v.watchers[queue] = map[*func()]struct{}{}
	}
	v.watchers[queue][&changed] = struct{}{}
	return func() {
		v.Lock()
		defer v.Unlock()
		if delete(v.watchers[queue], &changed); len(v.watchers[queue]) == 0 {
			delete(v.watchers, queue)
		}
	}
}

// readBarrier lets many callers share the reads of the head. The reads are numbered, and one is under way at a time.
type readBarrier struct {
	sync.Mutex
	begun, done atomic.Uint64
	ended       chan struct{} // of the read that is under way, or nil
}

// Ticket marks the present moment for Await.
func (h *Host) Ticket() uint64 { return h.barrier.begun.Load() + 1 }

// Await waits until the cache has every change that was confirmed before the moment of a ticket.
func (h *Host) Await(ticket uint64) (err error) {
	b := &h.barrier
	for err == nil && b.done.Load() < ticket {
		b.Lock()
		if ended := b.ended; ended != nil || b.done.Load() >= ticket {
			if b.Unlock(); ended != nil {
				<-ended
			}
			continue
		}
		b.ended = make(chan struct{})
		number := b.begun.Add(1)
		b.Unlock()
		err = h.Sync(h.ctx)
		b.Lock()
		if err == nil {
			b.done.Store(number)
		}
		close(b.ended)
		b.ended = nil
		b.Unlock()
	}
	return err
}

// reaches waits a while until the cache has a head, or a later one of the same history. It reports whether it has.
func (h *Host) reaches(lineage uint64, revision message.ID, head string) bool {
	var late <-chan time.Time
	for v := &h.view; ; {
		v.RLock()
		has, advanced := v.known && (v.head == head || revision != 0 && v.version.Lineage == lineage && v.version.Revision > revision), v.advanced
		if v.RUnlock(); has {
			return true
		}
		if late == nil {
			late = time.After(pause)
		}
		select {
		case <-advanced:
		case <-late:
			return false
		case <-h.ctx.Done():
			return false
		}
	}
}
