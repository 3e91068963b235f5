package vhost

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/realm"
)

// All dead letters of a virtual host pass one durable. A letter that waited there for a full queue would hold up all later ones, or lose its place.
//
// So no letter waits there. One transaction acknowledges it, gives it to the queues that take it, and puts it into a dead-letter buffer for each other queue.
// While a buffer has letters for a queue, all later letters for that queue go into buffers too. Nothing reads a buffer until its queue has room.
//
// For example, letters 1 and 2 go to the queues parked and audit, and parked is full. audit gets both at once. The buffer for parked has 1 and 2,
// and letter 3 joins them, even if parked has got room meanwhile. The worker then gives parked 1, 2 and 3, as far as they fit.

const (
	// lettersAtOnce and letterBytes bound the new letters of one transaction.
	lettersAtOnce = 256
	letterBytes   = 4 << 20
	// letterRetry is the shortest wait of a letter that the worker has given back. It is also the longest sleep of the worker.
	letterRetry = time.Second
	// countEvery is the least time between two changes of the topology that count dropped letters.
	countEvery = 5 * time.Second
)

// deadLetterWorker moves dead letters while its gateway is the active one. One goroutine owns it. Each of its transactions has its fence.
type deadLetterWorker struct {
	*Host
	ctx   context.Context
	fence client.Fence

	fetched []client.Delivery // not read yet
	due     []client.Delivery // likewise, of delayed exchanges
	inbox   []*deadLetter     // new letters, in their order
	full    map[string]bool   // the queues that have refused a letter in this round

	buffers   map[string]*openBuffer            // by name
	own       map[deadletter.Buffer]*openBuffer // those that take letters, by all but their id
	retrySets map[retryKey]*retrySet
	arranged  uint64 // names the state of the topology that retrySets follows; 0 after a change of buffers
	scanAt    time.Time
	scanned   time.Time

	dropped map[string]int64 // by queue; not in the topology yet
	counted time.Time
	last    string // error
}

// moveLetters routes dead letters and due messages while this gateway is the active one. After an error, the gateway must leave the group:
// only a new fence stops a transaction whose outcome is unknown.
func (h *Host) moveLetters(ctx context.Context, g *client.Group) error {
	s, err := h.c.Subscribe(ctx, h.Letters, client.Durable(realm.LettersDurable), client.MustExist(), client.InGroup(g),
		client.Prefetch(2*lettersAtOnce), client.PrefetchBytes(letterBytes))
	if err != nil {
		return err
	}
	defer func() { _ = s.Close(ctx) }() // it never fails
	defer h.inBuffers.Store(nil)
	var feeder sync.WaitGroup
	defer feeder.Wait()
	feeding, stop := context.WithCancel(ctx)
	defer stop()
	due := make(chan []client.Delivery)
	feeder.Go(func() { h.feedDue(feeding, g, due) })
	w := &deadLetterWorker{Host: h, ctx: ctx, full: map[string]bool{}, dropped: map[string]int64{}}
	for ctx.Err() == nil {
		if g.State().Fence != w.fence { // another gateway may make buffers meanwhile
			h.inBuffers.Store(nil)
			w.scanAt = time.Time{}
		}
		fence, err := g.AwaitActive(ctx)
		if err != nil {
			return err
		}
		if fence != w.fence {
			w.begin(fence)
		}
		switch err = w.round(); {
		case err == nil:
			err = w.fetch(s, due)
		case !errors.Is(err, client.ErrOutcomeUnknown):
			h.warn("move dead letters", err, &w.last)
			err = h.sleep(pause)
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// begin forgets what the worker has known under an earlier fence.
func (w *deadLetterWorker) begin(fence client.Fence) {
	w.fence, w.scanAt = fence, time.Time{}
	w.buffers, w.own, w.retrySets = map[string]*openBuffer{}, map[deadletter.Buffer]*openBuffer{}, map[retryKey]*retrySet{}
}

// round moves the new letters, and then some of the waiting ones. After an error, the next round continues in the same order.
func (w *deadLetterWorker) round() error {
	clear(w.full)
	outdated := len(w.fetched)+len(w.due) > 0 && time.Since(w.scanned) >= scanEvery // an import may have added buffers, which new letters must not pass
	if outdated || !time.Now().Before(w.scanAt) {
		if err := w.scanBuffers(); err != nil {
			return err
		}
	}
	if err := w.moveNew(); err != nil {
		return err
	}
	if err := w.moveWaiting(); err != nil {
		return err
	}
	w.countDropped()
	return nil
}

// fetch waits for new letters and due messages, until other work is due.
func (w *deadLetterWorker) fetch(s *client.Subscription, due <-chan []client.Delivery) (err error) {
	wait := letterRetry
	for _, set := range w.retrySets {
		if set.hasWork() {
			wait = min(wait, time.Until(set.due))
		}
	}
	ctx, cancel := context.WithTimeout(w.ctx, max(wait, time.Millisecond))
	var waiter sync.WaitGroup
	defer waiter.Wait()
	defer cancel()
	waiter.Go(func() { w.due = awaitDue(ctx, cancel, due) })
	w.fetched, err = s.Fetch(ctx, lettersAtOnce)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// moveNew empties the inbox.
func (w *deadLetterWorker) moveNew() error {
	if len(w.fetched)+len(w.due)+len(w.inbox) == 0 {
		return nil
	}
	if err := w.Await(w.Ticket()); err != nil {
		return err
	}
	for _, d := range w.fetched {
		var l *deadLetter
		var err error
		w.View(func(t *topology.Topology) { l, err = w.newLetter(t, d) })
		if err != nil {
			w.giveBack(l, err)
		}
		w.inbox = append(w.inbox, l)
	}
	for _, d := range w.due {
		l, err := w.dueLetter(d)
		if err != nil {
			w.giveBack(l, err)
		}
		w.inbox = append(w.inbox, l)
	}
	w.fetched, w.due = nil, nil
	for _, l := range w.inbox {
		if !l.done && l.delivery.Fence().Token < w.fence.Token {
			l.done = true
			_ = l.delivery.Nack() // the leader has taken it back already
		}
	}
	w.inbox = slices.DeleteFunc(w.inbox, func(l *deadLetter) bool { return l.done })
	if err := w.move(w.inbox); err != nil {
		return err
	}
	w.inbox = nil
	return nil
}

// giveBack lets a new letter come again later. Its pauses grow, unless it only lacks room. With buffers, it is a letter that not even a buffer takes.
func (w *deadLetterWorker) giveBack(l *deadLetter, why error) {
	const patience = int(time.Minute / letterRetry)
	failures, warnAt, wait := l.delivery.FailedDeliveries(), 0, letterRetry
	if errors.Is(why, client.ErrStoreFull) { // a queue or a store is often full for a moment
		warnAt = patience
	} else {
		wait *= time.Duration(min(1+failures, patience))
	}
	purged := l.origin.HasDelayed() && errors.Is(why, client.ErrConflict)
	if failures == warnAt && !purged {
		w.Logger.Warn("AMQP: a dead letter cannot move, and is tried again",
			slog.String("vhost", w.Name), slog.String("queue", l.origin.From), slog.Any("id", l.delivery.ID()), slog.Any("err", why))
	}
	l.done = true
	_ = l.delivery.NackAfter(wait) // if the subscription has ended, the letter comes again too
}

// countDropped adds the dropped letters to the entries of their queues, where each server can read them. A fault may falsify the newest counts.
func (w *deadLetterWorker) countDropped() {
	if len(w.dropped) == 0 || time.Since(w.counted) < countEvery {
		return
	}
	w.counted = time.Now()
	var done []string
	err := w.Change(func(e *topology.Editor) error {
		done = nil
		for id, letters := range w.dropped {
			if !e.Full() {
				e.CountDropped(id, letters)
				done = append(done, id)
			}
		}
		return nil
	})
	if err != nil {
		w.warn("count dropped dead letters", err, &w.last)
		return
	}
	for _, id := range done {
		delete(w.dropped, id)
	}
}
