package cluster

import "time"

const (
	// clockFall is the most that one keepalive of a series lowers the offset of a clock. That is
	// enough to follow a clock that drifts.
	clockFall = int64(time.Millisecond)
	// clockGap is the longest time between two keepalives of a series, by the sender's clock.
	clockGap = int64(5 * time.Second)
)

// peerClock is what a host knows of the wall clock of another server.
type peerClock struct {
	offset  int64 // the clock minus Now.Mono, so that a step of this server's clock leaves it alone
	said    int64 // the time in the last keepalive
	heard   int64 // Now.Mono when that arrived
	current bool  // the server has not gone down since
}

// hear returns the clock after a keepalive with the time theirs, which arrived at mono.
//
// A keepalive may have waited for seconds in the network, or for a frozen server. Its time must not
// set the clock back: the cluster time would fall behind, catch up, and end times to live early.
// Late keepalives still continue the series of the earlier ones. A clock that was set back breaks
// the series, and counts at once.
func (c peerClock) hear(theirs, mono int64) peerClock {
	offset := theirs - mono
	if step := theirs - c.said; c.heard != 0 && step > 0 && step <= clockGap {
		offset = max(offset, c.offset-min(mono-c.heard, clockFall))
	}
	return peerClock{offset: offset, said: theirs, heard: mono, current: true}
}
