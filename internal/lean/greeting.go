package lean

import (
	"bytes"
	"io"
	"net"
	"strings"

	"golang.org/x/net/http2"
)

// Mark is the setting by which a [Client] asks for a [Server], and by which that shows itself. HTTP/2 obliges others to ignore it, so no proxy passes it on.
var Mark = http2.Setting{ID: 0xf0d1, Val: 1}

// mostGreeting bounds the first settings of a client with the mark: 16 of 6 bytes.
const mostGreeting = 16 * 6

// ReadGreeting reads the preface and the first settings of a client, and reports whether they have the mark. It stops
// as soon as they cannot have it, and reads 129 bytes at most. The deadline of c applies.
func ReadGreeting(c io.Reader) (greeting []byte, marked bool, err error) {
	var seen bytes.Buffer
	from := io.TeeReader(c, &seen)
	preface := make([]byte, len(http2.ClientPreface))
	for seen.Len() < len(preface) { // a client of another protocol may send less, and wait
		if _, err := from.Read(preface[seen.Len():]); err != nil || !strings.HasPrefix(http2.ClientPreface, seen.String()) {
			return seen.Bytes(), false, err
		}
	}
	h, err := http2.ReadFrameHeader(from)
	if err != nil || h.Type != http2.FrameSettings || h.Length > mostGreeting {
		return seen.Bytes(), false, err
	}
	if _, err := io.ReadFull(from, make([]byte, h.Length)); err != nil {
		return nil, false, err
	}
	f, _ := http2.NewFramer(nil, bytes.NewReader(seen.Bytes()[len(preface):])).ReadFrame() // the transport refuses a wrong one
	if settings, ok := f.(*http2.SettingsFrame); ok {
		value, _ := settings.Value(Mark.ID)
		marked = value == Mark.Val
	}
	return seen.Bytes(), marked, nil
}

// Replay returns a connection that reads greeting, and then c.
func Replay(greeting []byte, c net.Conn) net.Conn { return &replay{c, greeting} }

type replay struct {
	net.Conn
	rest []byte
}

func (r *replay) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		return r.Conn.Read(p)
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
