package meter

import "time"

// Told is a connection whose transport tells the meter of its frames, so that nobody parses them twice. It has the
// methods of the lean transport's Watcher. Nobody reads or writes the [Conn] itself any more.
type Told struct{ *Conn }

// Read implements [net.Conn].
func (t Told) Read(p []byte) (int, error) { return t.unlessClosed(t.Conn.Conn.Read(p)) }

// Write implements [net.Conn].
func (t Told) Write(p []byte) (int, error) { return t.Conn.Conn.Write(p) }

// Receives takes the header of a received frame. It may wait before the transport reads the payload.
func (t Told) Receives(kind, flags byte, stream uint32, length int) {
	t.receives(frame{length, kind, flags, stream})
}

// Sent takes the header of a frame that was sent.
func (t Told) Sent(kind, flags byte, stream uint32, length int) {
	t.sends(frame{length, kind, flags, stream})
}

// Keeps counts n bytes that wait to be sent, and belong to no open call. They count as an answer on stream 0, which no call has.
func (t Told) Keeps(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open[0] == nil {
		t.open[0] = &Call{conn: t.Conn, opened: true}
	}
	t.open[0].out.add(n, time.Now())
	t.hold(n)
}

// Ping returns what the client must send back to show that it reads.
func (t Told) Ping() [pingLen]byte { return t.proof.asked }

// Pong takes the client's answer to a ping.
func (t Told) Pong(answer [pingLen]byte) { t.proof.hear(answer) }
