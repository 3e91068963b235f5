package lean

import (
	"cmp"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// side is what differs between the connection of a client and that of a server. Its methods run with conn.mu locked.
// An error ends the connection, unless it is an [http2.StreamError].
type side interface {
	receiveHeaders(*http2.MetaHeadersFrame) error
	goAway(*http2.GoAwayFrame) error
	pong(data [8]byte)
	// changed says that settings have arrived, a stream has ended, or the connection has failed.
	changed()
}

// conn is one connection of HTTP/2.
//
// One lock guards it and all its streams, and nobody holds that lock during I/O. Methods only put frames into the
// buffer. The caller that has locked mu then calls release, which writes them.
type conn struct {
	*Options
	net     net.Conn // above TLS
	socket  *Socket  // below it
	side    side
	server  bool
	watcher Watcher // may be nil
	born    time.Time
	heard   atomic.Int64   // age at the last frame of the peer
	framer  *http2.Framer  // the reader reads with it, and the holder of mu writes
	closed  chan struct{}  // after net
	work    sync.WaitGroup // the goroutine that writes, and handlers

	in io.LimitedReader // of the reader

	mu      sync.Mutex
	streams map[uint32]*stream
	last    uint32    // highest number of a stream
	served  uint32    // highest number of a stream that a server has taken
	roomy   sync.Cond // there may be room for another stream
	output

	// The settings of the peer set these fields.
	greeted, direct                         bool
	peerWindow, peerStreams, peerHeaderList int

	received  int // bytes of data for which the peer has got no window update
	allowance int // see firstAllowance
	restored  time.Duration

	timer    *time.Timer   // calls tick
	pinged   time.Duration // age at the last ping
	deadline time.Duration // age at which the connection ends with doom; 0: none
	doom     error
	drained  bool  // a server that stops has framed its last answer
	farewell error // the reason in the GOAWAY of a server; may be nil
	err      error // a status; it has ended all streams
	shut     bool  // net is being closed
}

func (c *conn) init(o *Options, nc net.Conn, s *Socket, side side) {
	c.Options, c.net, c.socket, c.side = o, nc, s, side
	c.born, c.closed, c.streams, c.roomy.L = time.Now(), make(chan struct{}), map[uint32]*stream{}, &c.mu
	c.window, c.peerWindow, c.peerStreams, c.peerHeaderList, c.allowance = firstWindow, firstWindow, maxStreamID, maxWindow, firstAllowance
	c.in.R, c.encoder, c.framer = nc, hpack.NewEncoder(&c.block), http2.NewFramer(&c.out, &c.in)
	c.framer.SetMaxReadFrameSize(maxFrame)
	c.framer.ReadMetaHeaders, c.framer.MaxHeaderListSize = hpack.NewDecoder(headerTable, nil), uint32(o.MaxHeaderList)
	s.taken.Store(true)
}

// greet begins the protocol. The caller has locked c.mu.
func (c *conn) greet(settings ...http2.Setting) {
	_ = c.framer.WriteSettings(append(settings, http2.Setting{ID: http2.SettingInitialWindowSize, Val: uint32(c.StreamWindow)})...)
	c.grant(0, c.ConnectionWindow-firstWindow)
	c.timer = time.AfterFunc(c.PingAfter, c.tick)
}

func (c *conn) age() time.Duration { return time.Since(c.born) }

// run reads until the connection ends. It returns when all goroutines of the connection have ended.
func (c *conn) run() {
	err := c.read()
	c.mu.Lock()
	if v, ok := errors.AsType[violation](err); ok {
		c.leave(v, lost(err))
	} else if c.err == nil {
		c.cut(lost(cmp.Or(c.farewell, err)))
	}
	c.release()
	<-c.closed
	c.work.Wait()
}

// lost returns the status of the streams of a connection that has ended. It does not say whether the peer has seen them.
func lost(cause error) error {
	return status.Errorf(codes.Unavailable, "the connection has ended: %v", cause)
}

var errSilent = errors.New("the peer has not answered a ping")

// tick sends pings, and ends the connection when its time is over.
func (c *conn) tick() {
	c.mu.Lock()
	defer c.release()
	now, heard := c.age(), time.Duration(c.heard.Load())
	switch {
	case c.shut:
	case c.deadline > 0:
		if now >= c.deadline {
			c.cut(c.doom)
		}
	case c.pinged > heard:
		c.cut(lost(errSilent))
	case now < heard+c.PingAfter:
		c.timer.Reset(heard + c.PingAfter - now)
	default:
		c.ping([8]byte{})
		c.pinged = now
		c.timer.Reset(c.PingTimeout)
	}
}

// The caller of the remaining methods has locked c.mu.

// fail ends all streams.
func (c *conn) fail(err error) {
	if c.err != nil {
		return
	}
	c.err, c.ready = err, nil
	c.side.changed()
	for _, s := range c.streams {
		s.end(err)
	}
	c.roomy.Broadcast()
}

// leave ends all streams, tells the peer why, and closes the connection when that is written. why is zero if the peer is not at fault.
func (c *conn) leave(why violation, err error) {
	if c.err == nil {
		_ = c.framer.WriteGoAway(c.served, why.code, []byte(why.what))
		c.due = true
		c.fail(err)
		c.cutSoon(err)
	}
}

// cutSoon cuts the connection after linger, unless it ends before.
func (c *conn) cutSoon(err error) {
	if c.deadline == 0 && !c.shut {
		c.deadline, c.doom = c.age()+linger, err
		c.timer.Reset(linger)
	}
}

// cut ends all streams, and closes the connection at once.
func (c *conn) cut(err error) {
	if c.fail(err); c.shut {
		return
	}
	c.shut = true
	c.timer.Stop()
	c.uncork()
	c.out.free()
	go func() {
		_ = c.net.Close() // nothing depends on it any more
		close(c.closed)
	}()
}
