package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/perdure/perdure/client/internal/clienterr"
)

// Merged receives from several subscriptions, by priority. Each of them keeps its own prefetch, ack_timeout and
// dead letters, and settles its own deliveries: [Delivery.Durable] says where a message comes from.
//
// Merged has no queue and no goroutine. A message stays with its subscription until the program asks for it, so
// waiting behind urgent messages does not use up its ack_timeout.
type Merged struct {
	subs    []*Subscription
	arrived wakeUp       // the receiver that takes it passes it on
	waiting atomic.Int32 // callers in wait

	mu struct { // taken before the lock of a subscription
		sync.Mutex
		shares []int // nil: strict priority
		left   []int // of each share, in the present round
		err    error // why no more messages are handed out
	}
}

// Merge joins subscriptions, the most urgent one first. They may have different endpoints and clients. The result
// takes each message from the first subscription at which one has arrived. So give an urgent subscription a prefetch
// above the number of workers, if its backlog is to keep all of them busy.
//
// If a subscription fails, the result hands out no more messages, and returns that error. The others stay open until
// Drain or Close. A subscription that the program closes itself is left out.
func Merge(subs ...*Subscription) *Merged {
	m := &Merged{subs: slices.Clone(subs), arrived: newWakeUp()}
	if len(subs) == 0 || slices.Contains(subs, nil) {
		m.subs = slices.DeleteFunc(m.subs, func(s *Subscription) bool { return s == nil })
		m.mu.err = clienterr.Refusal(ErrInvalidArgument, nil, "Merge needs one subscription or more, and none may be nil")
	}
	return m
}

// Shares keeps urgent messages from starving the others, and returns m. Give each subscription a share of at least
// 1. With 9 and 1, the second one gets every tenth turn while both have messages. The turns of a subscription without
// messages go to the others. Wrong shares end m with ErrInvalidArgument.
func (m *Merged) Shares(shares ...int) *Merged {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.mu.err != nil:
	case len(shares) != len(m.subs) || slices.Min(shares) < 1:
		m.mu.err = clienterr.Refusal(ErrInvalidArgument, nil, "the shares are %v; give %d, one for each subscription, of at least 1", shares, len(m.subs))
		m.arrived.nudge()
	default:
		m.mu.shares, m.mu.left = slices.Clone(shares), slices.Clone(shares)
	}
	return m
}

// Receive is as [Subscription.Receive].
func (m *Merged) Receive(ctx context.Context) (Delivery, error) {
	_, d, err := m.next(ctx)
	return d, err
}

// Fetch is as [Subscription.Fetch]. The messages have the order in which Receive would return them.
func (m *Merged) Fetch(ctx context.Context, n int) ([]Delivery, error) {
	if n < 1 {
		return nil, badFetch(n)
	}
	d, err := m.Receive(ctx)
	if err != nil {
		return nil, err
	}
	batch := []Delivery{d}
	for len(batch) < n {
		from, d, _ := m.take() // the next call returns the error
		if from == nil {
			break
		}
		batch = append(batch, d)
	}
	return batch, nil
}

// All is as [Subscription.All].
func (m *Merged) All(ctx context.Context) iter.Seq2[Delivery, error] { return allOf(ctx, m.Receive) }

// Consume is as [Subscription.Consume]. The subscriptions share its workers. They keep their whole prefetch also with slow handlers,
// because urgent messages must be there when a worker is free.
func (m *Merged) Consume(ctx context.Context, handle Handler, opts ...ConsumeOption) error {
	return consume(ctx, m, m.subs, handle, opts)
}

// Err returns why m hands out no more messages, or nil.
func (m *Merged) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ended()
}

// Drain drains all subscriptions at once: see [Subscription.Drain].
func (m *Merged) Drain(ctx context.Context) error {
	var caller *consumer
	for _, s := range m.subs {
		caller = cmp.Or(caller, s.callingConsumer())
	}
	return m.end(func(s *Subscription) error { return s.drainFrom(ctx, caller) })
}

// Close closes all subscriptions at once: see [Subscription.Close].
func (m *Merged) Close(ctx context.Context) error {
	return m.end(func(s *Subscription) error { return s.Close(ctx) })
}

// end stops handing out messages before the first subscription ends. Otherwise a worker could begin a message that
// is not urgent, only because the urgent ones have just been given back.
func (m *Merged) end(each func(*Subscription) error) error {
	m.mu.Lock()
	if m.ended() == nil {
		m.mu.err = ErrClosed
	}
	m.mu.Unlock()
	errs := make([]error, len(m.subs))
	var ending sync.WaitGroup
	for i, s := range m.subs {
		ending.Go(func() { errs[i] = each(s) })
	}
	ending.Wait()
	return errors.Join(errs...)
}

// flushed implements source.
func (m *Merged) flushed(ctx context.Context) {
	var flushing sync.WaitGroup
	for _, s := range m.subs {
		flushing.Go(func() { s.flushed(ctx) })
	}
	flushing.Wait()
}

// next implements source.
func (m *Merged) next(ctx context.Context) (*Subscription, Delivery, error) {
	if ctx.Err() != nil {
		return nil, Delivery{}, context.Cause(ctx)
	}
	for {
		from, d, err := m.take()
		if from != nil || err != nil {
			if m.waiting.Load() > 0 {
				m.arrived.nudge()
			}
			return from, d, err
		}
		if err := m.wait(ctx); err != nil {
			return nil, Delivery{}, err
		}
	}
}

// take hands out the next message that has arrived. It returns a nil subscription if there is none.
//
// In a round, each subscription has as many turns as its share. The first one with a turn and a message goes next. If
// only those without turns have messages, the next round begins. Without shares, no subscription ever has turns.
func (m *Merged) take() (*Subscription, Delivery, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.ended(); err != nil {
		return nil, Delivery{}, err
	}
	for _, inRound := range [...]bool{true, false} {
		for i, s := range m.subs {
			if hasTurn := m.mu.left != nil && m.mu.left[i] > 0; hasTurn != inRound {
				continue
			}
			d, ok := s.poll()
			if !ok {
				continue
			}
			if !inRound {
				copy(m.mu.left, m.mu.shares)
			}
			if m.mu.left != nil {
				m.mu.left[i]--
			}
			return s, d, nil
		}
	}
	return nil, Delivery{}, nil
}

// ended returns why no more messages are handed out, or nil. The caller holds the lock.
func (m *Merged) ended() error {
	if m.mu.err != nil {
		return m.mu.err
	}
	closed := 0
	for _, s := range m.subs {
		select {
		case <-s.halted:
		default:
			continue
		}
		if err := s.Err(); !errors.Is(err, ErrClosed) {
			m.mu.err = clienterr.During(err, "durable %q of endpoint %q", s.Durable(), s.endpoint)
			return m.mu.err
		}
		closed++
	}
	if closed == len(m.subs) {
		m.mu.err = ErrClosed
	}
	return m.mu.err
}

// wait waits until something may have arrived at a subscription, or one has ended. Meanwhile the caller counts as
// a receiver of each of them.
func (m *Merged) wait(ctx context.Context) error {
	m.waiting.Add(1)
	defer m.waiting.Add(-1)
	arrived := false
	for _, s := range m.subs {
		arrived = s.listen(m.arrived) || arrived
	}
	defer func() {
		for _, s := range m.subs {
			s.unlisten(m.arrived)
		}
	}()
	if arrived || m.Err() != nil { // since the caller has looked
		return nil
	}
	select {
	case <-m.arrived:
		return nil
	case <-ctx.Done():
		var down error
		for _, s := range m.subs {
			down = s.down.or(down)
		}
		return waited(ctx, down)
	}
}

// poll hands out a message if one has arrived. Otherwise it makes sure that more can come.
func (s *Subscription) poll() (Delivery, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endPacing()
	d, ok := s.pop()
	if !ok && s.mu.err == nil {
		s.beginWait()
		s.mu.waiting--
	}
	return d, ok
}

// listen makes the subscription wake a receiver of a Merged, until unlisten. It reports whether something has arrived.
func (s *Subscription) listen(w wakeUp) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginWait()
	if s.mu.merged == nil {
		s.mu.merged = map[wakeUp]int{}
	}
	s.mu.merged[w]++
	return len(s.mu.queue) > 0
}

func (s *Subscription) unlisten(w wakeUp) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.waiting--
	if s.mu.merged[w]--; s.mu.merged[w] == 0 {
		delete(s.mu.merged, w)
	}
}

// wakeMerged wakes a receiver of each Merged that waits. The caller holds the lock.
func (s *Subscription) wakeMerged() {
	for w := range s.mu.merged {
		w.nudge()
	}
}
