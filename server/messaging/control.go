package messaging

import (
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/peers"
)

// hasControl reports whether some message of an encoded batch has a time to live, a time of
// delivery or a key.
func hasControl(batch []byte) bool {
	return len(batch) > 1 && message.Flags(batch[1])&message.FlagControl != 0
}

// mayControl returns why messages cannot have such properties yet, or nil if they can.
func (p *publishStream) mayControl(sequence uint64) *fault.Fault {
	c, _ := p.messaging.Realm.View().Store(p.target.Store.ID)
	if c == nil {
		return nil // the state machine refuses the batch
	}
	if p.messaging.Finder.KnowsDurables(c.ID) {
		return nil
	}
	if missing := p.messaging.Peers.Lacking(p.stream.Context(), peers.FeatureDurables, c.Servers(), peers.AskAlways).Until(); missing != "" {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "batch %d: messages of store %s can have a time to live, a delivery time or a key when %s", sequence, p.target.Store.Name, missing)
	}
	return nil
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
