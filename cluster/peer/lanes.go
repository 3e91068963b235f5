package peer

import (
	"sync"
	"time"

	peerpb "github.com/perdure/perdure/api/peer/v1"
)

const (
	// maxLanes bounds the append connections to one server. Further busy groups share lane 0.
	maxLanes = 8
	// laneChanges is how often the group on lane 0 must change within soleAfter before one gets its own lane.
	// Below that rate, a connection would cost more than it saves.
	laneChanges = 64
)

// lane is one append connection in each direction. Lane 0 always stands. A server dials the others when it needs them.
type lane struct {
	appends *appendQueue
	in, out *line // peer.mu guards them
}

// laneChoice decides which lane the appends of a group take. A receiver runs a turn only on a connection that one
// group has to itself. So busy groups leave lane 0, one after the other, until one remains or all lanes are taken.
//
// The first append on the new lane may overtake the last ones on lane 0. The follower then rejects it, and Raft repeats it.
type laneChoice struct {
	mu      sync.Mutex
	lanes   [maxLanes]laneUse
	since   time.Duration // when changes was 0
	changes int
}

type laneUse struct {
	group uint64        // that has the lane, or has used lane 0 last; 0 if nobody dials the lane
	at    time.Duration // of its last append
	open  bool
}

// choose returns the lane for an append. If dial is not 0, the caller must dial that lane, and then call opened and closed.
func (c *laneChoice) choose(group uint64, now time.Duration) (lane, dial int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if group == 0 {
		return 0, 0
	}
	free := 0
	for i := maxLanes - 1; i > 0; i-- {
		switch u := &c.lanes[i]; {
		case u.group == group && u.open:
			u.at = now
			return i, 0
		case u.group == group:
			return 0, 0
		case u.group == 0 || u.open && now-u.at > soleAfter:
			free = i
		}
	}
	if now-c.since > soleAfter {
		c.since, c.changes = now, 0
	}
	if common := &c.lanes[0]; common.group != group {
		common.group = group
		c.changes++
	}
	if c.changes < laneChanges || free == 0 {
		return 0, 0
	}
	u := &c.lanes[free]
	u.group, u.at, c.changes = group, now, 0
	if u.open {
		return free, 0
	}
	return 0, free
}

// opened records that a lane stands.
func (c *laneChoice) opened(lane int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lanes[lane].open = true
}

// closed sends the group of a lane back to lane 0. If free is set, the lane may be dialed again.
func (c *laneChoice) closed(lane int, free bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lanes[lane].open = false; free {
		c.lanes[lane].group = 0
	}
}

// dialLane connects a lane above 0 once, and serves it until it ends. The caller has joined the peer.
func (p *peer) dialLane(lane int) {
	defer p.wg.Done()
	c, err := p.t.dial(p.ctx, p.Address, peerpb.ConnectionKind_CONNECTION_KIND_APPEND, identity{server: p.id, name: p.Name, lane: lane})
	if err == nil {
		err = p.serveAppend(c, lane)
		c.end()
	}
	p.note(err)
	pause(p.ctx, p.t.opts.Limits.MaxBackoff)
	p.choice.closed(lane, true)
}
