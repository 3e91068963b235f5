package service

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

const (
	// The leader logs a checksum after this many entries, or after this time if there
	// was traffic. So a difference between replicas is found while it is still known
	// where it arose.
	checksumEntries = 10_000
	checksumEvery   = 10e9 // nanoseconds
	// tickEvery is how often sessions are kept alive or expired. It is much shorter
	// than the time after which an unused session expires.
	tickEvery = 60e9 // nanoseconds
)

// upkeep is the regular maintenance that the leader does. Times are in Now.Mono.
type upkeep struct {
	entries  int // since the last checksum, without those that only hold upkeep commands
	checksum int64
	tick     int64
}

func newUpkeep(now cluster.Now) upkeep {
	return upkeep{checksum: now.Mono + checksumEvery, tick: now.Mono + tickEvery}
}

func (u *upkeep) deadline() int64 {
	if u.entries > 0 {
		return earliest(u.tick, u.checksum)
	}
	return u.tick
}

// upkeeping appends the maintenance commands that are due. They are in issued without a
// durable.
func (s *Core) upkeeping(dst [][]byte, now cluster.Now) [][]byte {
	u := &s.upkeep
	if u.entries >= checksumEntries || u.entries > 0 && now.Mono >= u.checksum {
		index, hash := s.Machine.Checksum()
		dst = append(dst, store.AppendChecksum(nil, index, hash))
		s.issued.Push(issued{upkeep: true})
		u.entries, u.checksum = 0, now.Mono+checksumEvery
	}
	if now.Mono >= u.tick {
		u.tick = now.Mono + tickEvery
		if s.Machine.Sessions() > 0 {
			dst = append(dst, store.AppendTick(nil, s.sessions()))
			s.issued.Push(issued{upkeep: true})
		}
	}
	return dst
}
