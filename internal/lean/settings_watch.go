package lean

import (
	"encoding/binary"
	"net"

	"golang.org/x/net/http2"
)

// settingLen is the size of one setting: its id, and its value.
const settingLen = 6

// WatchStreams is [ClientOptions.Streams] for a client of grpc-go, which keeps the settings of its server to itself.
// c carries HTTP/2, and nothing was read from it yet. Read calls report before it returns the end of the settings.
func WatchStreams(c net.Conn, report func(most int)) net.Conn {
	return &settingsWatch{Conn: c, report: report, streams: maxStreamID}
}

// settingsWatch follows the frames that its one reader gets. That reader checks them.
type settingsWatch struct {
	net.Conn
	report   func(int)
	streams  int
	left     int    // bytes of the present frame's payload
	settings bool   // that frame has settings
	part     []byte // the beginning of a frame's header, or of a setting
}

// Read implements [net.Conn].
func (w *settingsWatch) Read(p []byte) (int, error) {
	n, err := w.Conn.Read(p)
	for rest := p[:n]; len(rest) > 0; {
		if w.left == 0 {
			rest = w.header(rest)
		} else {
			rest = w.payload(rest)
		}
		if w.settings && w.left == 0 {
			w.settings, w.part = false, w.part[:0]
			w.report(w.streams)
		}
	}
	return n, err
}

// header takes bytes of a frame's header, and returns the others.
func (w *settingsWatch) header(b []byte) []byte {
	n := min(len(b), frameHeaderLen-len(w.part))
	w.part = append(w.part, b[:n]...)
	if len(w.part) == frameHeaderLen {
		w.left, w.settings = int(binary.BigEndian.Uint32(w.part)>>8), http2.FrameType(w.part[3]) == http2.FrameSettings
		w.part = w.part[:0]
	}
	return b[n:]
}

// payload takes bytes of a frame's payload, and returns the others.
func (w *settingsWatch) payload(b []byte) []byte {
	n := min(len(b), w.left)
	if w.settings {
		n = min(n, settingLen-len(w.part))
		w.part = append(w.part, b[:n]...)
	}
	if len(w.part) == settingLen {
		if http2.SettingID(binary.BigEndian.Uint16(w.part)) == http2.SettingMaxConcurrentStreams {
			w.streams = int(min(binary.BigEndian.Uint32(w.part[2:]), maxStreamID))
		}
		w.part = w.part[:0]
	}
	w.left -= n
	return b[n:]
}
