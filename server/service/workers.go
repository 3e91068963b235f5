package service

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
)

// WorkerState describes a program that takes messages.
type WorkerState = dispatch.WorkerState

// hear notes a call of a taker, or of a program for which it acts. The taker itself counts as long as its stream is open.
func (s *Core) hear(x *Taker, c *dispatch.Caller, now cluster.Now) *dispatch.Worker {
	w := x.of.d.Workers.Hear(c, s.clock(now), now.Wall)
	if w != nil && !c.Gateway && x.own == nil {
		x.own = w
		w.Streams(1)
	}
	return w
}

// end takes a taker from its client and its worker.
func (x *Taker) end() {
	x.leave()
	x.own.Streams(-1)
	x.of, x.own = nil, nil
}

// Workers returns the workers of a durable. Only a leader knows them.
func (s *Core) Workers(durable uint64) []WorkerState {
	if t := s.durables[durable]; t != nil {
		return t.d.ListWorkers()
	}
	return nil
}

// Dispatched returns the durables that may have workers.
func (s *Core) Dispatched() []uint64 { return sorted(s.durables) }
