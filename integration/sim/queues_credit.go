package sim

import (
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/internal/flow"
	"github.com/perdure/perdure/server/service"
)

// In the workload Queues, subscribers lower and raise their limits, and ask for single messages. Some share a pool, whose limit
// changes too. A leader hands out nothing beyond the limits that it has been told, except one message for each question.

// allowance is the credit of a stream.
type allowance struct {
	client  flow.Credit
	changed bool // the client has chosen another limit

	// At the leader.
	credit    int64
	questions int
	pool      *sharing // nil until the stream has joined
	pooled    int64    // messages that count for the pool
}

// sharing is what one leader has been told of the pool.
type sharing struct {
	dispatch.PoolState
	streams []*shift // all that have joined
	open    int
}

// credits is the part of the workload that steers the subscribers.
type credits struct {
	workers  []*worker
	pooled   []*worker
	state    dispatch.PoolState // of the pool, at its client
	sharings map[*node]*sharing // under its present or last term
}

// steer lets a subscriber change its limit or ask, and keeps the leader informed of the pool.
func (k *kinds) steer() {
	w, c := k.w, &k.credits
	for _, x := range c.workers {
		switch s := x.stream; {
		case s == nil || s.clientDone:
		case w.healed && s.changed:
			s.changed = false
			s.client.Choose(int(w.window().Messages))
			s.flush(nil)
		case w.fault(0.01):
			s.changed = true
			s.client.Choose(int(w.draw(12)))
			s.flush(nil)
		case w.fault(0.01):
			s.client.Ask()
			s.flush(nil)
		}
	}
	next := dispatch.PoolState{Version: c.state.Version + 1, Limit: c.state.Limit}
	if w.healed {
		next.Limit = 1000
	} else if c.state.Version == 0 || w.fault(0.02) {
		next.Limit = w.rng.Uint64N(16)
	}
	var open []*shift
	for _, x := range c.pooled {
		if s := x.stream; s != nil && !s.clientDone {
			open, next.Streams = append(open, s), append(next.Streams, s.sub.ID)
		}
	}
	if slices.Sort(next.Streams); next.Limit != c.state.Limit || !slices.Equal(next.Streams, c.state.Streams) {
		c.state = next
		for _, s := range open {
			s.client.Demand()
			s.flush(&next)
		}
	}
}

// flush sends the frames that the leader lacks, with the state of the pool unless that is nil.
func (s *shift) flush(pool *dispatch.PoolState) {
	steer, grant := s.client.Flush(false)
	s.toServer(func() {
		s.node.call(func(now cluster.Now) {
			if steer.Token != 0 && s.node.leads == s.term && !s.serverDone {
				s.steer(steer, pool, now)
			}
			s.credit += int64(grant.Messages)
			s.pooled = max(0, s.pooled-int64(grant.Messages))
			s.node.svc.Grant(s.sub.ID, dispatch.Credit{Messages: uint64(grant.Messages), Bytes: grant.Bytes})
		})
	})
}

// steer passes a Steer to the service. It runs in a turn of the group.
func (s *shift) steer(m flow.Steer, pool *dispatch.PoolState, now cluster.Now) {
	s.credit += int64(m.Shift)
	done := func(bool) {}
	if m.Now {
		s.questions++
		done = func(none bool) { s.toClient(func() { s.client.Answered(m.Token, none) }) }
	}
	if pool != nil {
		s.k.share(s, *pool)
	}
	s.node.svc.Steer(s.sub, service.Steer{Shift: int64(m.Shift), Now: m.Now, Pool: pool, Stream: s.sub.ID, Done: done}, now)
}

// share notes that a leader gets a state of the pool. It forgets the pool when the last stream has ended.
func (k *kinds) share(s *shift, state dispatch.PoolState) {
	n, all := s.node, k.credits.sharings
	if s.pool == nil {
		if p := all[n]; p == nil || p.open == 0 || p.streams[0].term != s.term || p.streams[0].epoch != s.epoch {
			all[n] = &sharing{}
		}
		s.pool = all[n]
		s.pool.streams, s.pool.open = append(s.pool.streams, s), s.pool.open+1
		released := s.released
		s.released = func() {
			n.call(func(cluster.Now) { n.svc.Unsteer(s.sub); s.pool.open-- })
			released()
		}
	}
	if state.Version > s.pool.Version {
		s.pool.PoolState = state
	}
}

// spend checks that a leader may hand one more message to a stream.
func (s *shift) spend() {
	room, shared := s.credit, int64(0)
	if p := s.pool; p != nil {
		for _, o := range p.streams {
			if slices.Contains(p.Streams, o.sub.ID) {
				shared += o.pooled
			}
		}
		if room = min(room, int64(p.Limit)-shared); shared+1 == int64(p.Limit) {
			s.w.seen.hit(PoolFilled)
		}
		s.pooled++
	}
	if s.credit--; room > 0 {
		return
	}
	s.w.seen.hit(AskedBeyondCredit)
	if s.questions--; s.questions < 0 {
		s.w.judge.Failf("subscription %d gets a message with a credit of %d, while its pool has %d messages: %+v", s.sub.ID, s.credit+1, shared, s.pool)
	}
}
