package forgateway

import (
	"github.com/perdure/perdure/internal/idle"
)

// Settings are the options that only a gateway may choose. The zero value changes nothing.
type Settings struct {
	// Ramp replaces the client's ramp for a subscription, so the many clients of a gateway can share one.
	Ramp *idle.Ramp
	// Alarm belongs to the only receiver of a subscription. While the subscription rests, that receiver gets [idle.ErrResting] instead
	// of waiting. The subscription wakes the alarm when a message has arrived, or when it has ended.
	Alarm *idle.Alarm
	// Recycle lets a subscription reuse the memory of its batches. The caller must read no part of a message after Shed, not even an earlier result.
	Recycle bool
	// PoliciesRevision makes ChangeDurable fail with ErrConflict, unless the policies of the virtual host still have this revision. 0 sets no condition.
	PoliciesRevision uint64
	// EndAtRefusal is for a publisher that never waits for room. The store's first refusal ends it, so no later message
	// passes the refused one. These messages get the same error.
	EndAtRefusal bool
}

// QueueState is a queue and the topology of its virtual host, as the leader had them at one moment during a call. The protocol calls it Glance.
type QueueState struct {
	Ready   uint64 // messages that wait for a consumer
	Lineage uint64 // of the store of the topology
	Head    uint64 // the revision of the topology's key head
}

// Given reports whether the leader has sent a state. It sends one only for a queue.
func (s QueueState) Given() bool { return s.Head != 0 }

// Place is where a watcher of a map is within the present values.
type Place struct {
	After   uint64 // the revision of the last value that it has
	Until   uint64 // the store's last id when the present values began
	History uint64 // stands for the lineage of the store and the id of the map, and equals no lineage
}
