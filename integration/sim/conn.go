package sim

import "errors"

// The reasons why a client's stream ended, as far as clients distinguish them.
var (
	errGone      = errors.New("sim: the connection is gone")
	errNotLeader = errors.New("sim: not the leader")
	errUnknown   = errors.New("sim: outcome unknown")
	errSession   = errors.New("sim: session unknown")
	errForced    = errors.New("sim: a newer subscriber has the durable")
	errDeleted   = errors.New("sim: the durable is gone")
	errSuspended = errors.New("sim: the cluster is suspended")
	errTaken     = errors.New("sim: this process subscribes already")
)

// clientTimeout is the silence after which each end gives up a stream.
const clientTimeout = 500 * ms

// conn is a stream between a client and a process. Frames arrive in order. Once the
// stream is lost, no frames arrive.
type conn struct {
	w    *world
	node *node
	life uint64
	up   int64 // when the last frame to the server arrives
	down int64

	lost       bool // no frame arrives any more
	clientDone bool // the client sends and reads no more frames
	serverDone bool

	ended    func(error) // at the client, once
	released func()      // called once at the server, in no turn of its group
}

// dial connects to a node. It returns nil if the node does not accept connections.
func (w *world) dial(n *node) *conn {
	if !n.up {
		return nil
	}
	c := &conn{w: w, node: n, life: n.life, up: w.now, down: w.now}
	w.conns = append(w.conns, c)
	return c
}

func (c *conn) delay() int64 { return c.w.setup.delay + c.w.draw(c.w.setup.jitter+1) }

func (c *conn) serverUp() bool { return c.node.up && c.node.life == c.life }

// toServer sends a frame to the server. f runs as on the goroutine of a stream.
func (c *conn) toServer(f func()) {
	if c.clientDone || !c.serverUp() {
		return
	}
	c.up = max(c.up, c.w.now+c.delay())
	c.node.after(c.up-c.w.now, func() {
		if !c.lost && !c.serverDone {
			f()
		}
	})
}

// toClient sends a frame to the client.
func (c *conn) toClient(f func()) {
	if c.serverDone {
		return
	}
	c.down = max(c.down, c.w.now+c.delay())
	c.w.after(c.down-c.w.now, func() {
		if !c.lost && !c.clientDone {
			f()
		}
	})
}

// end ends the stream at the server, which sends the reason.
func (c *conn) end(why error) {
	c.toClient(func() { c.clientEnds(why) })
	c.serverEnds()
}

func (c *conn) serverEnds() {
	if !c.serverDone {
		c.serverDone = true
		if c.released != nil && c.serverUp() {
			c.released()
		}
	}
}

func (c *conn) clientEnds(why error) {
	if !c.clientDone {
		c.clientDone = true
		c.ended(why)
	}
}

// hangUp ends the stream at the client. Frames that it has already sent may still
// arrive.
func (c *conn) hangUp(why error) {
	c.toServer(c.serverEnds)
	if c.w.chance(0.5) {
		c.lost = true
		c.w.after(c.w.draw(clientTimeout), c.serverEnds)
	}
	c.clientEnds(why)
}

// breaks loses the frames in flight. Both ends notice that sooner or later.
func (c *conn) breaks(silent bool) {
	c.lost = true
	a, b := c.w.draw(20*ms), c.w.draw(20*ms)
	if silent {
		a, b = clientTimeout, clientTimeout+c.w.draw(clientTimeout)
	}
	c.w.after(a, func() { c.clientEnds(errGone) })
	c.w.after(b, c.serverEnds)
}

// serverGone ends the streams of a process that has ended.
func (w *world) serverGone(n *node) {
	for _, c := range w.conns {
		if c.node == n && c.life == n.life {
			c.serverDone = true
			if !c.lost {
				c.lost = true
				w.after(w.draw(50*ms), func() { c.clientEnds(errGone) })
			}
		}
	}
	w.sweepConns()
}

func (w *world) sweepConns() {
	kept := w.conns[:0]
	for _, c := range w.conns {
		if !c.clientDone || !c.serverDone {
			kept = append(kept, c)
		}
	}
	clear(w.conns[len(kept):])
	w.conns = kept
}

// seek chooses a node to connect to, usually one that says that it leads.
func (w *world) seek() *node {
	if l := w.leaderOf(); l != nil && w.chance(0.7) {
		return l
	}
	return w.nodes[w.rng.IntN(len(w.nodes))]
}

// cutSomeStream breaks a stream now and then.
func (w *world) cutSomeStream() {
	if len(w.conns) > 0 && w.fault(w.setup.cutStream) {
		w.conns[w.rng.IntN(len(w.conns))].breaks(w.chance(0.3))
		w.sweepConns()
	}
}
