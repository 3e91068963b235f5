package ops

import (
	"net"
	"net/http"
	"time"

	"github.com/perdure/perdure/server/meter"
)

// headerCost is about what a header costs beside its text.
const headerCost = 96

// metered is a listener whose connections the meter counts.
type metered struct {
	net.Listener
	meter *meter.Meter
}

// Accept implements [net.Listener].
func (l metered) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &connection{Conn: c, line: l.meter.Open(c)}, nil
}

// connKey is the key of a request's connection in its context.
type connKey struct{}

type connection struct {
	net.Conn
	line  *meter.Line
	notes Noted
}

// Read implements [net.Conn].
func (c *connection) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.line.Received(n)
	return n, err
}

// Close implements [net.Conn].
func (c *connection) Close() error {
	c.line.Close()
	return c.Conn.Close()
}

// exchange is the writer of an answer. It tells the meter when the request waits for its caller.
type exchange struct {
	http.ResponseWriter
	request   meter.Request
	r         *http.Request
	begun     bool // a part of the answer was written
	unflushed bool
	unmarked  bool // the answer still needs the headers of mark
}

// Values of headers. Nothing changes them.
var noStore, noSniffing = []string{"no-store"}, []string{"nosniff"}

// mark adds the headers of an answer to a program. It does that late, because thousands of requests wait.
func (x *exchange) mark() {
	if x.unmarked {
		h := x.Header()
		h["Cache-Control"], h["X-Content-Type-Options"], x.unmarked = noStore, noSniffing, false
	}
}

// WriteHeader implements [http.ResponseWriter].
func (x *exchange) WriteHeader(status int) {
	x.mark()
	x.ResponseWriter.WriteHeader(status)
}

// beginExchange counts a request. The caller defers close.
func beginExchange(w http.ResponseWriter, r *http.Request) *exchange {
	x, size := &exchange{ResponseWriter: w, r: r}, len(r.RequestURI)
	for name, values := range r.Header {
		for _, v := range values {
			size += headerCost + len(name) + len(v)
		}
	}
	r.Context().Value(connKey{}).(*connection).line.Begin(&x.request, size, x)
	return x
}

// Metered returns the request whose answer w writes, or nil if w is not of a Listener.
func Metered(w http.ResponseWriter) *meter.Request {
	for {
		switch inner := w.(type) {
		case *exchange:
			return &inner.request
		case interface{ Unwrap() http.ResponseWriter }:
			w = inner.Unwrap()
		default:
			return nil
		}
	}
}

// Unwrap is for [http.ResponseController].
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// Write implements [http.ResponseWriter].
func (x *exchange) Write(p []byte) (int, error) {
	if x.mark(); !x.begun && x.r.ProtoMajor == 2 {
		_ = x.r.Body.Close() // it cannot fail; HTTP/2 would keep a window of the body while the answer waits
	}
	x.begun, x.unflushed = true, true
	return x.request.Write(x.ResponseWriter, p)
}

// FlushError is for [http.ResponseController].
func (x *exchange) FlushError() error {
	x.unflushed = false
	return x.request.Await(0, http.NewResponseController(x.ResponseWriter).Flush)
}

// Interrupt implements [meter.Interrupter]. With HTTP/2, it ends only the stream.
func (x *exchange) Interrupt(reading bool) {
	control, past := http.NewResponseController(x.ResponseWriter), time.Unix(1, 0)
	if reading {
		_ = control.SetReadDeadline(past) // it fails only if the connection has ended
	} else {
		_ = control.SetWriteDeadline(past) // the same
	}
}

// close sends the rest of the answer, because net/http would wait for an HTTP/2 window where nothing counts it.
func (x *exchange) close() {
	if x.mark(); x.unflushed && http.NewResponseController(x.ResponseWriter).SetWriteDeadline(time.Now().Add(transferTimeout)) == nil && x.r.ProtoMajor == 2 {
		_ = x.FlushError() // the caller may have disconnected
	}
	x.request.Close()
}
