package messaging

import (
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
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
	group  *cluster.Group
	steady atomic.Bool // the cluster has store.LevelSteady
	last   int64       // T of an entry; below that level, T does not return to the wall clocks
	told   int64       // the time that the client heard last, with an outcome
}

// open runs in a turn of the group.
func (c *clusterClock) open(g *cluster.Group, svc *service.Service) {
	c.group = g
	c.last, _ = svc.Time()
	c.steady.Store(svc.Level() >= store.LevelSteady)
}

// now returns the time, in nanoseconds since 1970.
func (c *clusterClock) now() int64 {
	if c.steady.Load() {
		return c.group.Wall()
	}
	return max(c.last, c.group.Wall())
}

// appendDelays appends what the command of a frame needs before it, so that its delays follow no clock.
func (c *clusterClock) appendDelays(dst []byte, m *perdurepb.PublishFrame) []byte {
	if m.GetDelaysFrom() <= 0 || len(m.GetDelayMarks()) == 0 || !c.steady.Load() {
		return dst
	}
	marks := m.GetDelayMarks() // each message takes more than a byte, so further marks mean nothing
	return store.AppendDelays(dst, store.Delays{From: m.GetDelaysFrom(), Marks: marks[:min(len(marks), len(m.GetBatch()))]})
}

// tellEvery is how often a publisher that always has outcomes to read is told the time.
const tellEvery = 10 * time.Second

// tell returns the time if it must be told, and otherwise 0.
func (c *clusterClock) tell() int64 {
	now := c.now()
	if now >= c.told-int64(tellEvery) && now < c.told+int64(tellEvery) {
		return 0
	}
	c.told = now
	return now
}
