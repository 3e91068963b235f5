package messaging

import (
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// hasControl reports whether some message of an encoded batch has a time to live, a time of
// delivery or a key.
func hasControl(batch []byte) bool {
	return len(batch) > 1 && message.Flags(batch[1])&message.FlagControl != 0
}

// clusterClock estimates the time of a cluster for a publisher, whose own clock may be wrong.
type clusterClock struct {
	group *cluster.Group
	told  int64 // the time that the client heard last, with an outcome
}

// appendDelays appends what the command of a frame needs before it, so that its delays follow no clock.
func appendDelays(dst []byte, m *perdurepb.PublishFrame) []byte {
	if m.GetDelaysFrom() <= 0 || len(m.GetDelayMarks()) == 0 {
		return dst
	}
	marks := m.GetDelayMarks() // each message takes more than a byte, so further marks mean nothing
	return store.AppendDelays(dst, store.Delays{From: m.GetDelaysFrom(), Marks: marks[:min(len(marks), len(m.GetBatch()))]})
}

// tellEvery is how often a publisher that always has outcomes to read is told the time.
const tellEvery = 10 * time.Second

// tell returns the time if it must be told, and otherwise 0.
func (c *clusterClock) tell() int64 {
	now := c.group.Wall()
	if now >= c.told-int64(tellEvery) && now < c.told+int64(tellEvery) {
		return 0
	}
	c.told = now
	return now
}
