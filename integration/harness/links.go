package harness

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	peerpb "github.com/perdure/perdure/api/peer/v1"
)

// Links are the ways between the servers of a fleet. A test can cut each way in one
// direction. As on a broken network, the servers are not told: connections stay open, and
// what was sent arrives when the way is open again.
//
// Each server advertises a proxy, which reads the name of the dialing server from the first
// frame. So the servers may run any version of the program, but without TLS between them.
type Links struct {
	mu    sync.Mutex
	gates map[way]*Gate
	sent  map[way]Traffic

	delay func(from, to string) time.Duration // nil: none
}

// Traffic counts the bytes on a way.
type Traffic struct {
	All     int64
	Streams int64 // those of relayed calls and of links between stores
}

// NewDistant is like [New]. The bytes between its servers need the time that delay returns for their names. A test
// can count and cut them.
func NewDistant(t testing.TB, size int, delay func(from, to string) time.Duration) (*Fleet, *Links) {
	t.Helper()
	f := New(t, size)
	f.links = &Links{delay: delay}
	for _, n := range f.Nodes {
		f.links.attach(n)
	}
	return f, f.links
}

// way leads from one server to another.
type way struct{ from, to string }

// attach puts a proxy before a server. The proxy ends with the test.
func (l *Links) attach(n *Node) {
	n.t.Helper()
	n.behind = FreeAddresses(n.t, 1)[0]
	l.proxy(n, nil, n.behind)
}

// proxy forwards connections to the peer address of a server from a region to its listener.
func (l *Links) proxy(n *Node, from *Region, listener string) {
	n.t.Helper()
	newProxy(n.t, from, n.Peer, n.Region, listener, func(in net.Conn) (passage, error) {
		frame, hello, err := readHello(in)
		if err != nil {
			return passage{}, err
		}
		from, stream := hello.GetName(), hello.GetKind() == peerpb.ConnectionKind_CONNECTION_KIND_STREAM
		p := passage{read: frame, there: l.hook(way{from, n.Name}, stream), back: l.hook(way{n.Name, from}, stream)}
		if l.delay != nil {
			p.delay = l.delay(from, n.Name)
		}
		return p, nil
	})
	n.t.Cleanup(l.Heal) // before the proxy ends
}

// hook returns the function that holds the bytes of a connection while its way is cut, and counts them.
func (l *Links) hook(w way, stream bool) func([]byte) {
	gate := l.gate(w)
	return func(b []byte) {
		gate.Wait()
		l.mu.Lock()
		defer l.mu.Unlock()
		sent := l.sent[w]
		if sent.All += int64(len(b)); stream {
			sent.Streams += int64(len(b))
		}
		l.sent[w] = sent
	}
}

// Sent returns what one server has sent to another.
func (l *Links) Sent(from, to *Node) Traffic {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sent[way{from.Name, to.Name}]
}

// readHello reads the first frame of a connection between servers. Package peer describes it.
func readHello(in io.Reader) (frame []byte, hello *peerpb.Hello, err error) {
	const header, lengthAt, most = 20, 4, 4096
	frame = make([]byte, header, most)
	if _, err := io.ReadFull(in, frame); err != nil {
		return nil, nil, err
	}
	length := binary.LittleEndian.Uint32(frame[lengthAt:])
	if length > most-header {
		return nil, nil, fmt.Errorf("the first frame has %d bytes", length)
	}
	frame = frame[:header+length]
	if _, err := io.ReadFull(in, frame[header:]); err != nil {
		return nil, nil, err
	}
	hello = new(peerpb.Hello)
	return frame, hello, proto.Unmarshal(frame[header:], hello)
}

func (l *Links) gate(w way) *Gate {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gates == nil {
		l.gates, l.sent = map[way]*Gate{}, map[way]Traffic{}
	}
	if l.gates[w] == nil {
		l.gates[w] = &Gate{}
	}
	return l.gates[w]
}

// Cut stops what one server sends to another, until mend or Heal is called. Cuts of one way
// may overlap.
func (l *Links) Cut(from, to *Node) (mend func()) { return l.gate(way{from.Name, to.Name}).Shut() }

// Separate cuts all ways between two sets of servers, until mend or Heal is called.
func (l *Links) Separate(some, others []*Node) (mend func()) {
	var cuts []func()
	for _, a := range some {
		for _, b := range others {
			cuts = append(cuts, l.Cut(a, b), l.Cut(b, a))
		}
	}
	return func() {
		for _, mend := range cuts {
			mend()
		}
	}
}

// Heal opens all ways.
func (l *Links) Heal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, g := range l.gates {
		g.Open()
	}
}
