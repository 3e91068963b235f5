package datadir

import (
	"time"

	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/histogram"
	"github.com/perdure/perdure/realm"
)

// The methods of this file answer while a disk hangs. They do not take Engines.mu, whose holder may wait for that disk.

// watched returns the engine of a mode, or nil if it was never open.
func (e *Engines) watched(d realm.Durability) *raftlog.Engine {
	found, _ := e.everOpened.Load(d)
	eng, _ := found.(*raftlog.Engine)
	return eng
}

// Hung is [raftlog.Engine.Hung] for the engine of a mode.
func (e *Engines) Hung(d realm.Durability) time.Duration {
	if eng := e.watched(d); eng != nil {
		return eng.Hung()
	}
	return 0
}

// SyncTimes is [raftlog.Engine.SyncTimes] for the engine of a mode.
func (e *Engines) SyncTimes(d realm.Durability) histogram.Counts {
	if eng := e.watched(d); eng != nil {
		return eng.SyncTimes()
	}
	return histogram.Counts{}
}
