package vhost

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
)

// follow keeps the cache up to date. A watch yields the keys in the order of their changes, so the head ends each transaction.
func (h *Host) follow() error {
	changes, whole := topology.Changes{}, true
	understood, head := true, topology.HeadKey
	var routes message.ID
	h.waitlist.reset()
	for d, err := range h.m.Watch(h.ctx, client.WithNewSnapshots()) {
		if err != nil {
			return err
		}
		if d.NewSnapshot() {
			changes, whole, understood, routes = topology.Changes{}, true, true, 0
			head = topology.HeadKey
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
		case strings.HasPrefix(key, topology.WaitlistPrefix):
			h.waitlist.note(key, d.ID(), d.Deleted())
		case d.EndOfSnapshot():
			if whole && len(changes) == 0 { // the map is empty
				h.advance(changes, true, client.Version{Lineage: d.Version().Lineage}, "", 0)
				whole = false
			}
		case (key == head || key == topology.RaisedHeadKey) && d.Deleted(): // an operator has purged the map
			return errors.New("the head of the topology was deleted")
		case key == head:
			h.advance(changes, whole, d.Version(), string(d.Body()), routes)
			changes, whole = topology.Changes{}, false
		case key == topology.RoutesKey && d.Deleted():
			routes = 0
			h.forgetRoutes()
		case key == topology.RoutesKey:
			routes = d.Version().Revision
		case key == topology.RemovedKey:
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
	_, named := changes[topology.GatewayPrefix+h.Self()] // its entry may have come and gone unseen
	entered := named || v.Gateway(h.Self()) != nil
	if whole {
		v.Complete(changes)
	}
	var wake []func()
	left := false // a new consumer changes nothing for the others, of which a queue may have thousands
	for key, value := range changes {
		left = left || value == "" && strings.HasPrefix(key, topology.ConsumerPrefix)
		if strings.HasPrefix(key, topology.QueuePrefix) || strings.HasPrefix(key, topology.ExchangePrefix) || strings.HasPrefix(key, topology.BindingPrefix) {
			v.reroutes++
		}
		if strings.HasPrefix(key, topology.PolicyPrefix) { // a policy may name an alternate exchange
			v.reroutes++
			h.wakeSweeper()
		}
	}
	for _, id := range v.Apply(changes) {
		if _, changed := changes[topology.QueuePrefix+id]; changed || left {
			for f := range v.watchers[id] {
				wake = append(wake, *f)
			}
		}
		if q := v.QueueByID(id); q != nil && removedAtOnce(q) {
			h.wakeSweeper()
		}
	}
	// In another history, as after a restore, entries of this gateway may have returned or vanished.
	lost := entered && v.Gateway(h.Self()) == nil || v.known && whole && v.version.Lineage != version.Lineage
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

// Known reports whether the cache has had its first state. Before that, it is empty whatever the virtual host has.
func (h *Host) Known() bool {
	h.view.RLock()
	defer h.view.RUnlock()
	return h.view.known
}

// Sync is Await for a caller that cannot wait for a leader. It gives up soon after ctx has ended.
func (h *Host) Sync(ctx context.Context) error {
	for {
		if err := h.Unreadable(); err != nil {
			return err
		}
		version, head, err := h.readHead(ctx)
		if err != nil || h.reaches(version.Lineage, version.Revision, head) {
			return err
		}
	}
}
