package service

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
)

// Publisher is the stream of one publisher.
type Publisher struct {
	ID      uint64 // unique in this process
	Session uint64 // kept alive while the stream is open; 0 for none
	Process uint64 // random, of the client process; 0 if it is not known
	// Ended is called once, when the service no longer leads. It runs in a turn of the
	// group and must not block.
	Ended func(perdurepb.Reason)
}

// Keep registers a publisher's stream. It returns [cluster.ErrNotLeader] if the service
// does not lead.
func (s *Core) Keep(p *Publisher) error {
	if !s.led {
		return cluster.ErrNotLeader
	}
	s.publishers[p.ID] = p
	return nil
}

// Drop removes a publisher's stream, if it is registered.
func (s *Core) Drop(p *Publisher) {
	if s.publishers[p.ID] == p {
		delete(s.publishers, p.ID)
	}
}

// sessions returns the sessions whose publishers are connected, ascending.
func (s *Core) sessions() []uint64 {
	var ids []uint64
	for _, p := range s.publishers {
		if p.Session != 0 {
			ids = append(ids, p.Session)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
