package cluster

import "time"

// Time returns a time that is not before the cluster time T of an entry that this replica would
// seal now. T is ahead of the wall clock after a leader whose clock was ahead. Call Time in a turn
// of the group.
func (g *Group) Time(now Now) int64 {
	now.Wall = max(now.Wall, g.host.latestWall())
	return g.replica.latestStamp(now)
}

// slowClock is the most that latestWall allows for the way of another server's time to this one.
const slowClock = int64(time.Second)

// latestWall is Now.Wall without the error of slow messages. The times of the other servers are old
// when they arrive, so their median is too low, by an amount that changes. A median that is a little
// below this server's clock may therefore rise to it at any moment.
func (h *Host) latestWall() int64 {
	now, own := h.readClocks()
	return max(now.Wall, min(own, now.Wall+slowClock))
}

// latestStamp is an upper bound of nextStamp, and changes nothing.
func (r *Replica) latestStamp(now Now) int64 {
	stamp := r.stamp
	if r.sealMono != 0 {
		stamp += (now.Mono - r.sealMono) / 2
	}
	return max(stamp, now.Wall)
}

// Mono returns what Now.Mono would be at this moment. Any goroutine may call it.
func (g *Group) Mono() int64 { return g.host.mono(time.Now()) }
