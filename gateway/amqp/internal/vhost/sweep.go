package vhost

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

const (
	// sweepEvery is the time between two rounds of the sweeper, and so about how late a queue expires.
	sweepEvery = 200 * time.Millisecond
	// absence is how long a gateway may lack in the group. It has lost its connection or its lease before, and may just be joining again.
	absence = 3 * time.Second
	// checkEvery is the time between two comparisons of the queues with the durables. RecheckDurables causes one at most each second.
	checkEvery = time.Minute
	// longestRound is the most that one round counts towards x-expires. A longer one has waited for the cluster, whose durations stood still.
	longestRound = 500 * time.Millisecond
	// deletions is how many durables the sweeper deletes at once.
	deletions = 64
)

// UseEvery returns how often a basic.get must count as a use of a queue with x-expires. The sweeper waits that much longer.
func UseEvery(q *topology.Queue) time.Duration { return q.Expires / 8 }

// removedAtOnce reports whether a queue is gone, and must not wait for the sweeper's next round. Some programs use an exclusive queue for each request.
// One round removes many of these with one change, which competes less with the changes of clients. The messages of a queue with a
// dead letter exchange must not become letters meanwhile.
func removedAtOnce(q *topology.Queue) bool {
	return q.Gone && (q.Owner == topology.Owner{} || q.DeadLetters)
}

func (h *Host) wakeSweeper() {
	select {
	case h.sweepNow <- struct{}{}:
	default:
	}
}

// runMember makes the gateway a member of the group, and does the work of the active member in its turn.
func (h *Host) runMember() error {
	if err := h.Unreadable(); err != nil {
		return err
	}
	self := h.Self()
	g, err := h.c.Group(h.ctx, h.Topology, h.Topology, client.Descriptor(self))
	if err != nil {
		return err
	}
	h.group.Store(g)
	ctx, stop := context.WithCancelCause(h.ctx)
	var parts sync.WaitGroup
	parts.Go(func() { stop(h.moveLetters(ctx, g)) })
	parts.Go(func() {
		for _, err := range g.Changes(ctx) {
			h.wakeSweeper()
			if err != nil {
				stop(err)
			}
		}
	})
	for s := (&sweeper{Host: h}); ctx.Err() == nil; {
		var next <-chan time.Time
		if err := h.Unreadable(); err != nil {
			stop(err)
			break
		}
		if h.Self() != self {
			stop(errors.New("the server has lost its consumers and exclusive queues, and joins under a new id"))
		} else if state := g.State(); state.Active() {
			h.warn("sweep", s.sweep(state), &s.last)
			next = time.After(sweepEvery)
		} else {
			s.fence = client.Fence{}
		}
		if h.recheck.Load() {
			next = time.After(sweepEvery)
			if time.Since(s.checked) > time.Second {
				h.warn("check the durables", s.check(), &s.last)
			}
		}
		select {
		case <-next:
		case <-h.sweepNow:
		case <-ctx.Done():
		}
	}
	parts.Wait()
	_ = g.Leave(context.WithoutCancel(ctx)) // otherwise the lease ends the membership
	return context.Cause(ctx)
}

// sweeper is the memory of the active member. Its times begin again with each turn.
type sweeper struct {
	*Host
	fence      client.Fence
	absent     map[string]time.Time     // gateways
	seen       map[string]watchedQueue  // queues that are gone, or wait to expire
	abandoned  map[string]time.Duration // for how long, by the id of a queue or an exchange
	swept      time.Time
	probed     time.Time
	browsed    time.Time // the letters
	checked    time.Time
	last       string // error
	reconciler policyReconciler
}

type watchedQueue struct {
	uses    int64
	gone    bool
	unused  time.Duration
	due     message.ID // the last message of the store when the queue was due to expire
	deleted bool       // its durable
	letters message.ID // then: no later letter is its own
}

func (s *sweeper) sweep(state client.GroupState) error {
	if state.Fence != s.fence {
		s.fence, s.absent, s.seen, s.abandoned, s.checked = state.Fence, nil, nil, nil, time.Time{}
	}
	s.reconcilePolicies()
	now, absent, seen := time.Now(), map[string]time.Time{}, map[string]watchedQueue{}
	round := min(now.Sub(s.swept), longestRound)
	var expired, gone, undecided []*topology.Queue
	s.View(func(t *topology.Topology) {
		for d := range t.AllGateways() {
			if !slices.ContainsFunc(state.Members, func(m client.Member) bool { return m.Descriptor == d.ID }) {
				absent[d.ID] = cmp.Or(s.absent[d.ID], now)
			}
		}
		for q := range t.Watched() {
			if q.Unless > 0 {
				undecided = append(undecided, q)
			}
			if q.Unless > 0 || !q.Gone && t.Consumers(q.ID) > 0 {
				continue
			}
			at, was := s.seen[q.ID]
			if at.unused += round; !was || at.uses != q.Uses || at.gone != q.Gone {
				at = watchedQueue{uses: q.Uses, gone: q.Gone}
			}
			if seen[q.ID] = at; q.Gone {
				gone = append(gone, q)
			} else if at.unused >= q.Expires+UseEvery(q) {
				expired = append(expired, q)
			}
		}
	})
	s.absent, s.seen, s.swept = absent, seen, now
	var errs []error
	if len(seen) > len(gone) && now.Sub(s.probed) >= longestRound {
		s.probed, errs = now, append(errs, s.probe())
	}
	for id, since := range absent {
		if now.Sub(since) >= absence {
			s.recheck.Store(true) // the gateway may have left durables without entries
			errs = append(errs, s.Change(func(e *topology.Editor) error { return e.RemoveGateway(id) }))
		}
	}
	for _, q := range undecided { // their gateway may have crashed
		_, err := s.decide(q)
		errs = append(errs, err)
	}
	if now.Sub(s.checked) > checkEvery {
		s.recheck.Store(true)
	}
	return errors.Join(append(errs, s.clearAbandoned(round), s.expire(expired), s.removeDeleted(gone))...)
}

// probe commits a transaction without an effect. It waits while the cluster is suspended or has no leader, as the users of a queue must.
func (h *Host) probe() error {
	tx := h.c.Tx()
	h.View(func(t *topology.Topology) { tx.ExpectVersion(h.m, headKey(t.Raised()), h.view.version) })
	if _, err := tx.Commit(h.ctx); !errors.Is(err, client.ErrConflict) {
		return err
	}
	return nil
}

// expire deletes those of the queues that still have had no use.
func (s *sweeper) expire(queues []*topology.Queue) error {
	queues = slices.DeleteFunc(queues, s.delays)
	if len(queues) == 0 {
		return nil
	}
	return s.Change(func(e *topology.Editor) error {
		for _, q := range queues {
			if e.Full() {
				return nil // the next round finds the others
			}
			if !e.Alive(q.ID) || e.QueueByID(q.ID).Uses == q.Uses && e.Consumers(q.ID) == 0 {
				if err := e.DeleteQueue(q.ID); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// delays reports whether a queue that is due to expire may still have messages that should become dead letters first.
// Programs delay messages in that way, and the store measures their time with another clock than the sweeper.
func (s *sweeper) delays(q *topology.Queue) bool {
	if !q.DeadLetters || q.TTL < 0 || q.TTL >= q.Expires {
		return false
	}
	d, err := s.durable(q)
	if err != nil || Ready(d) == 0 {
		return err != nil
	}
	at := s.seen[q.ID]
	if at.due == 0 {
		store, err := s.c.Admin().Store(s.ctx, s.Messages)
		if err != nil {
			return true
		}
		at.due = store.LastID
		s.seen[q.ID] = at
	}
	return d.FirstID <= at.due
}

// removeDeleted deletes the durables of queues that are gone, and then their entries. A dead letter needs the entry of its queue to find its exchange.
func (s *sweeper) removeDeleted(queues []*topology.Queue) error {
	var failure error
	for part := range slices.Chunk(queues, deletions) {
		watched, errs := make([]watchedQueue, len(part)), make([]error, len(part))
		var all sync.WaitGroup
		for i, q := range part {
			if watched[i] = s.seen[q.ID]; !watched[i].deleted {
				all.Go(func() { errs[i] = s.deleteDurable(q, &watched[i]) })
			}
		}
		all.Wait()
		for i, q := range part {
			s.seen[q.ID] = watched[i]
			if errs[i] != nil {
				failure = errs[i]
			}
		}
	}
	ids, err := s.withoutLetters(slices.DeleteFunc(queues, func(q *topology.Queue) bool { return !s.seen[q.ID].deleted || s.mayHaveBuffer(q.ID) }))
	ids = slices.DeleteFunc(ids, s.mayHaveBuffer) // their last letters may just have moved into one
	if len(ids) == 0 {
		return errors.Join(failure, err)
	}
	return errors.Join(failure, err, s.Change(func(e *topology.Editor) error { return e.Forget(ids) }))
}

// mayHaveBuffer reports whether a dead-letter buffer may have letters from or for the queue with an id.
func (h *Host) mayHaveBuffer(id string) bool {
	named := h.inBuffers.Load()
	return named == nil || (*named)[id]
}

// withoutLetters returns the ids of the queues whose letters have all moved. Their durables are deleted.
// One letter may wait for long, so now and then it reads whose letters are left.
func (s *sweeper) withoutLetters(queues []*topology.Queue) (ids []string, err error) {
	var letters *client.DurableInfo
	doubtful, last := map[string]bool{}, message.ID(0)
	for _, q := range queues {
		if q.DeadLetters && letters == nil {
			if letters, err = s.c.Admin().Durable(s.ctx, s.Letters, realm.LettersDurable); err != nil {
				return ids, err
			}
		}
		if at := s.seen[q.ID]; !q.DeadLetters || letters.Pending == 0 || letters.FirstID > at.letters {
			ids = append(ids, q.ID)
		} else {
			doubtful[q.ID], last = true, max(last, at.letters)
		}
	}
	if len(doubtful) == 0 || time.Since(s.browsed) < checkEvery {
		return ids, nil
	}
	s.browsed = time.Now()
	if err := s.dropWithLetters(doubtful, last); err != nil {
		return ids, err
	}
	return slices.AppendSeq(ids, maps.Keys(doubtful)), nil
}

func (s *sweeper) deleteDurable(q *topology.Queue, at *watchedQueue) error {
	admin := s.c.Admin()
	if q.DeadLetters {
		if d, err := admin.Durable(s.ctx, s.Messages, q.DurableName()); err == nil && hasLetters(q, d) {
			if Ready(d) > 0 { // these are deleted, and must not become letters meanwhile
				_, err = s.Purge(s.ctx, q)
			}
			return err
		} else if err != nil && !errors.Is(err, client.ErrNoSuchDurable) {
			return err
		}
	}
	if err := admin.DeleteDurable(s.ctx, s.Messages, q.DurableName()); err != nil && !errors.Is(err, client.ErrNoSuchDurable) {
		return err
	}
	if q.DeadLetters {
		letters, err := admin.Store(s.ctx, s.Letters)
		if err != nil {
			return err
		}
		at.letters = letters.LastID
	}
	at.deleted = true
	return nil
}

// check compares the queues with the durables. Neither repair can lose a message, so an outdated list does no harm.
// It creates a missing durable again. It deletes a durable that never had an entry, and whose gateway can no longer give it one.
func (s *sweeper) check() error {
	s.recheck.Store(false)
	s.checked = time.Now()
	missing := map[string]*topology.Queue{}
	s.View(func(t *topology.Topology) {
		for q := range t.AllQueues() {
			missing[q.ID] = q
		}
	})
	var unused []string
	for d, err := range s.c.Admin().Durables(s.ctx, s.Messages, "") {
		if err != nil {
			return err
		}
		id := queuename.IDOf(d.Name)
		if id != "" && missing[id] == nil && d.Dynamic && d.Matched == 0 && d.Matcher == queuename.Matcher(id) {
			unused = append(unused, d.Name)
		}
		delete(missing, id)
	}
	if len(missing)+len(unused) == 0 {
		return nil
	}
	errs := []error{s.Read(func(t *topology.Topology) error {
		maps.DeleteFunc(missing, func(id string, _ *topology.Queue) bool { return !t.Alive(id) || t.QueueByID(id).Unless > 0 })
		unused = slices.DeleteFunc(unused, func(name string) bool {
			id := queuename.IDOf(name)
			gateway := queuename.GatewayOf(id)
			return t.QueueByID(id) != nil || t.Gateway(gateway) != nil
		})
		return nil
	})}
	if errs[0] != nil {
		return errs[0]
	}
	for _, q := range missing {
		errs = append(errs, s.ensureDurable(q))
		s.discard(*q) // if the queue is deleted and forgotten meanwhile
	}
	for _, name := range unused {
		if err := s.c.Admin().DeleteDurable(s.ctx, s.Messages, name); !errors.Is(err, client.ErrNoSuchDurable) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
