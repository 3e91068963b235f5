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
)

// All dead letters of a virtual host pass one durable. A letter that waited there for a full queue would hold up all later ones, or lose its place.
//
// So no letter waits there. One transaction acknowledges it, gives it to the queues that take it, and puts it into a tray for each other queue.
// While a tray has letters for a queue, all later letters for that queue go into trays too. Nothing reads a tray until its queue has room.
//
// For example, letters 1 and 2 go to the queues parked and audit, and parked is full. audit gets both at once. The tray for parked has 1 and 2,
// and letter 3 joins them, even if parked has got room meanwhile. The mover then gives parked 1, 2 and 3, as far as they fit.
//
// A door of release 0.4.0 knows no trays. So while that release may return, the mover gives back a letter that needs one, and it comes again later.

const (
	// lettersAtOnce and letterBytes bound the new letters of one transaction.
	lettersAtOnce = 256
	letterBytes   = 4 << 20
	// letterRetry is the shortest wait of a letter that the mover has given back. It is also the longest sleep of the mover.
	letterRetry = time.Second
	// countEvery is the least time between two changes of the topology that count dropped letters.
	countEvery = 5 * time.Second
)

// mover is the memory of the active door about dead letters. One goroutine owns it. Each of its transactions has its fence.
type mover struct {
	*Host
	ctx   context.Context
	fence client.Fence

	fetched []client.Delivery // not read yet
	due     []client.Delivery // likewise, of delayed exchanges
	inbox   []*letter         // new letters, in their order
	full    map[string]bool   // the queues that have refused a letter in this round

	trays    map[string]*openTray            // by name
	own      map[deadletter.Buffer]*openTray // those that take letters, by all but their id
	stacks   map[stackKey]*stack
	arranged uint64 // names the state of the topology that stacks follows; 0 after a change of trays
	surveyAt time.Time
	surveyed time.Time

	dropped map[string]int64 // by queue; not in the topology yet
	counted time.Time
	last    string // error
}

// moveLetters routes dead letters and due messages while this door is the active one. After an error, the door must leave the group:
// only a new fence stops a transaction whose outcome is unknown.
func (h *Host) moveLetters(ctx context.Context, g *client.Group) error {
	s, err := h.c.Subscribe(ctx, h.Letters, client.Durable(lettersName), client.MustExist(), client.InGroup(g),
		client.Prefetch(2*lettersAtOnce), client.PrefetchBytes(letterBytes))
	if err != nil {
		return err
	}
	defer func() { _ = s.Close(ctx) }() // it never fails
	defer h.inTrays.Store(nil)
	var feeder sync.WaitGroup
	defer feeder.Wait()
	feeding, stop := context.WithCancel(ctx)
	defer stop()
	due := make(chan []client.Delivery)
	feeder.Go(func() { h.feedDue(feeding, g, due) })
	m := &mover{Host: h, ctx: ctx, full: map[string]bool{}, dropped: map[string]int64{}}
	for ctx.Err() == nil {
		if g.State().Fence != m.fence { // another door may make trays meanwhile
			h.inTrays.Store(nil)
			m.surveyAt = time.Time{}
		}
		fence, err := g.AwaitActive(ctx)
		if err != nil {
			return err
		}
		if fence != m.fence {
			m.begin(fence)
		}
		switch err = m.round(); {
		case err == nil:
			err = m.fetch(s, due)
		case !errors.Is(err, client.ErrOutcomeUnknown):
			h.warn("move dead letters", err, &m.last)
			err = h.sleep(pause)
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// begin forgets what the mover has known under an earlier fence.
func (m *mover) begin(fence client.Fence) {
	m.fence, m.surveyAt = fence, time.Time{}
	m.trays, m.own, m.stacks = map[string]*openTray{}, map[deadletter.Buffer]*openTray{}, map[stackKey]*stack{}
}

func (m *mover) usesTrays() bool { return !m.mayGoBack() }

// round moves the new letters, and then some of the waiting ones. After an error, the next round continues in the same order.
func (m *mover) round() error {
	clear(m.full)
	outdated := len(m.fetched)+len(m.due) > 0 && time.Since(m.surveyed) >= surveyEvery // an import may have added trays, which new letters must not pass
	if outdated || !time.Now().Before(m.surveyAt) {
		if err := m.survey(); err != nil {
			return err
		}
	}
	if err := m.moveNew(); err != nil {
		return err
	}
	if err := m.moveWaiting(); err != nil {
		return err
	}
	m.countDropped()
	return nil
}

// fetch waits for new letters and due messages, until other work is due.
func (m *mover) fetch(s *client.Subscription, due <-chan []client.Delivery) (err error) {
	wait := letterRetry
	for _, k := range m.stacks {
		if k.hasWork() {
			wait = min(wait, time.Until(k.due))
		}
	}
	ctx, cancel := context.WithTimeout(m.ctx, max(wait, time.Millisecond))
	var waiter sync.WaitGroup
	defer waiter.Wait()
	defer cancel()
	waiter.Go(func() { m.due = awaitDue(ctx, cancel, due) })
	m.fetched, err = s.Fetch(ctx, lettersAtOnce)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// moveNew empties the inbox.
func (m *mover) moveNew() error {
	if len(m.fetched)+len(m.due)+len(m.inbox) == 0 {
		return nil
	}
	if err := m.Await(m.Ticket()); err != nil {
		return err
	}
	for _, d := range m.fetched {
		var l *letter
		var err error
		m.View(func(t *topology.Topology) { l, err = m.newLetter(t, d) })
		if err != nil {
			m.giveBack(l, err)
		}
		m.inbox = append(m.inbox, l)
	}
	for _, d := range m.due {
		l, err := m.dueLetter(d)
		if err != nil {
			m.giveBack(l, err)
		}
		m.inbox = append(m.inbox, l)
	}
	m.fetched, m.due = nil, nil
	for _, l := range m.inbox {
		if !l.done && l.delivery.Fence().Token < m.fence.Token {
			l.done = true
			_ = l.delivery.Nack() // the leader has taken it back already
		}
	}
	m.inbox = slices.DeleteFunc(m.inbox, func(l *letter) bool { return l.done })
	if err := m.place(m.inbox); err != nil {
		return err
	}
	m.inbox = nil
	return nil
}

// giveBack lets a new letter come again later. Its pauses grow, unless it only lacks room. With trays, it is a letter that not even a tray takes.
func (m *mover) giveBack(l *letter, why error) {
	const patience = int(time.Minute / letterRetry)
	failures, warnAt, wait := l.delivery.FailedDeliveries(), 0, letterRetry
	if errors.Is(why, client.ErrStoreFull) { // a queue or a store is often full for a moment
		warnAt = patience
	} else {
		wait *= time.Duration(min(1+failures, patience))
	}
	purged := l.origin.HasDelayed() && errors.Is(why, client.ErrConflict)
	if failures == warnAt && !purged {
		m.Logger.Warn("AMQP: a dead letter cannot move, and is tried again",
			slog.String("vhost", m.Name), slog.String("queue", l.origin.From), slog.Any("id", l.delivery.ID()), slog.Any("err", why))
	}
	l.done = true
	_ = l.delivery.NackAfter(wait) // if the subscription has ended, the letter comes again too
}

// countDropped adds the dropped letters to the entries of their queues, where each server can read them. A fault may falsify the newest counts.
func (m *mover) countDropped() {
	if len(m.dropped) == 0 || time.Since(m.counted) < countEvery {
		return
	}
	m.counted = time.Now()
	var done []string
	err := m.Change(func(e *topology.Editor) error {
		done = nil
		for id, letters := range m.dropped {
			if !e.Full() {
				e.CountDropped(id, letters)
				done = append(done, id)
			}
		}
		return nil
	})
	if err != nil {
		m.warn("count dropped dead letters", err, &m.last)
		return
	}
	for _, id := range done {
		delete(m.dropped, id)
	}
}
