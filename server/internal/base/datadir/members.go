package datadir

import (
	"sync/atomic"

	"github.com/perdure/perdure/cluster/raftlog"
)

// members passes on the questions of the engines, which open before the server knows other servers.
type members struct {
	to atomic.Pointer[raftlog.Members]
}

// RepairFrom tells all engines where to get whole copies of damaged entries. Before that, they get none.
func (e *Engines) RepairFrom(m raftlog.Members) { e.members.to.Store(&m) }

// Fetch implements raftlog.Members.
func (m *members) Fetch(copyID uint64, w raftlog.Wanted) (*raftlog.Whole, error) {
	if to := m.to.Load(); to != nil {
		return (*to).Fetch(copyID, w)
	}
	return nil, nil
}

// Noticed implements raftlog.Members.
func (m *members) Noticed() {
	if to := m.to.Load(); to != nil {
		(*to).Noticed()
	}
}

// ClusterOf returns the group that CopyID was given.
func ClusterOf(copyID uint64) uint64 { return copyID >> 16 }
