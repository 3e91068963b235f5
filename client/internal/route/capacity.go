package route

import (
	"cmp"
	"context"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/perdure/perdure/internal/lean"
)

// The other end of a line says how many streams it takes, and a further call waits until one ends. A subscription never ends by itself.
//
// So a line gets fewer calls than its peer takes, and the next call opens another line. A line that has not connected yet assumes
// the last limit of any line to its address. Before the first limit, calls wait for the first line.
//
// For example, HAProxy takes 100 streams. So 150 subscriptions use two lines, with 97 and 53, even if they all begin at once.

// callsOfConnection is the most calls and streams that one line carries. A server takes 4,096.
const callsOfConnection = 4000

// maxLines bounds the sockets for one address. Further calls wait at the line that has the fewest.
const maxLines = 128

// capacityFor returns how many calls a line gets whose peer takes so many streams. The difference leaves room for
// the renewal of a token, and for streams whose end the peer has not noticed yet.
func capacityFor(streams int) int32 {
	if streams == 0 { // the peer pauses all calls, and more connections would only burden it
		return callsOfConnection
	}
	return int32(min(max(streams-1-streams/50, 1), callsOfConnection))
}

// noteStreams records the limit of a line's peer. It takes no lock, because the transport holds its own.
func (c *connection) noteStreams(l *line, streams int) {
	l.capacity.Store(capacityFor(streams))
	c.capacity.Store(capacityFor(streams))
}

// awaitCapacity waits for an attempt to connect, unless the limit is known. After a failure, the call itself gets the reason.
func (c *connection) awaitCapacity(ctx context.Context) {
	if c.capacity.Load() == 0 {
		c.await(ctx, 1)
	}
}

// hasRoom reports whether a line takes one more call. The caller holds the lock.
func (c *connection) hasRoom(l *line) bool {
	return l.calls < int(cmp.Or(l.capacity.Load(), c.capacity.Load(), callsOfConnection))
}

// streamsWatch makes the connections of grpc-go report their peer's limit of streams.
type streamsWatch struct {
	credentials.TransportCredentials
	report func(int)
}

// ClientHandshake implements [credentials.TransportCredentials].
func (w *streamsWatch) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c, info, err := w.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	return lean.WatchStreams(c, w.report), info, nil
}

// Clone implements [credentials.TransportCredentials].
func (w *streamsWatch) Clone() credentials.TransportCredentials {
	return &streamsWatch{w.TransportCredentials.Clone(), w.report}
}
