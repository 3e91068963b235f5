package server

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/store"
)

// hasControl reports whether some message of an encoded batch has a time to live, a time of
// delivery or a key.
func hasControl(batch []byte) bool {
	return len(batch) > 1 && message.Flags(batch[1])&message.FlagControl != 0
}

// mayControl returns why messages cannot have such properties yet, or nil if they can.
func (p *publishStream) mayControl(sequence uint64) *fault.Fault {
	c, _ := p.server.realm.view().Store(p.target.store.ID)
	if c == nil {
		return nil // the state machine refuses the batch
	}
	if p.server.extends(c.ID) {
		return nil
	}
	if missing := p.server.lacking(p.stream.Context(), featureDurables, serversOf(c), askAlways).until(); missing != "" {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "batch %d: messages of store %s can have a time to live, a delivery time or a key when %s", sequence, p.target.store.Name, missing)
	}
	return nil
}

// extends reports whether the servers of a cluster have announced that they know the extended
// state of package store. It does not ask them, and does not block.
func (s *Server) extends(cluster uint64) bool {
	c := s.realm.view().ClusterByID(cluster)
	return c != nil && len(s.lacking(context.Background(), featureDurables, serversOf(c), askNever)) == 0
}

// clusterClock estimates the time of a cluster for a publisher, whose own clock may be wrong.
type clusterClock struct {
	last int64 // T of an entry
	told int64 // the time that the client heard last, with an outcome
}

// now returns the time, in nanoseconds since 1970.
func (c *clusterClock) now() int64 { return max(c.last, time.Now().UnixNano()) }

// tellEvery is how often a publisher that always has outcomes to read is told the time.
const tellEvery = 10 * time.Second

// tell returns the time if it must be told, and otherwise 0.
func (c *clusterClock) tell() int64 {
	now := c.now()
	if now-c.told < int64(tellEvery) {
		return 0
	}
	c.told = now
	return now
}

func droppedProto(dropped map[store.Why]uint64) map[string]uint64 {
	if len(dropped) == 0 {
		return nil
	}
	out := make(map[string]uint64, len(dropped))
	for why, n := range dropped {
		out[why.String()] = n
	}
	return out
}
