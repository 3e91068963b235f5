package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/perdure/perdure/bench/internal/delay"
)

// The first bytes of the requests and answers of Erlang's port mapper, epmd.
const (
	askNames, askRegister, askPort = 110, 120, 122
	saysRegistered, saysPort       = 118, 119

	// A registration has a port (2 bytes), the kind of node and its versions (6), the length of
	// a name (2), the name, and more.
	nameLengthAt, nameAt = 8, 10
)

// portMapper tells Erlang nodes each other's ports, in place of epmd. A node can only register
// the port on which it listens. This mapper tells the others the port of a proxy before it, and so
// adds a round trip. Unlike epmd, it cannot outlive this program.
type portMapper struct {
	listener net.Listener

	mu      sync.Mutex
	proxies *delay.Proxies
	nodes   map[string][]byte // registrations by name, with the ports that others dial
}

func startPortMapper(roundTrip time.Duration) (*portMapper, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start a port mapper: %w", err)
	}
	m := &portMapper{listener: l, proxies: delay.New(roundTrip), nodes: map[string][]byte{}}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go m.answer(conn)
		}
	}()
	return m, nil
}

func (m *portMapper) port() int { return m.listener.Addr().(*net.TCPAddr).Port }

// close ends the mapper and its proxies. The connections of nodes end with the nodes.
func (m *portMapper) close() {
	_ = m.listener.Close()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.proxies.Close()
}

// answer answers the one request of a connection. A node notices a failure by the end of the
// connection.
func (m *portMapper) answer(conn net.Conn) {
	defer conn.Close()
	var length uint16
	if binary.Read(conn, binary.BigEndian, &length) != nil || length == 0 {
		return
	}
	request := make([]byte, length)
	if _, err := io.ReadFull(conn, request); err != nil {
		return
	}
	switch request[0] {
	case askRegister:
		m.register(conn, request[1:])
	case askPort:
		_, _ = conn.Write(m.find(string(request[1:])))
	case askNames:
		_, _ = conn.Write(m.list())
	}
}

// register keeps a registration until its connection ends.
func (m *portMapper) register(conn net.Conn, node []byte) {
	if len(node) < nameAt {
		return
	}
	name := string(node[nameAt:min(len(node), nameAt+int(binary.BigEndian.Uint16(node[nameLengthAt:])))])
	m.mu.Lock()
	address, err := m.proxies.Before(fmt.Sprint("127.0.0.1:", binary.BigEndian.Uint16(node)))
	if err == nil {
		binary.BigEndian.PutUint16(node, netip.MustParseAddrPort(address).Port())
		m.nodes[name] = node
	}
	m.mu.Unlock()
	if err != nil {
		return
	}
	creation := uint32(time.Now().Unix()) // tells the lives of a node apart
	_, _ = conn.Write(binary.BigEndian.AppendUint32([]byte{saysRegistered, 0}, creation))
	_, _ = io.Copy(io.Discard, conn)
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.nodes, name)
}

func (m *portMapper) find(name string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	if node, known := m.nodes[name]; known {
		return append([]byte{saysPort, 0}, node...)
	}
	return []byte{saysPort, 1}
}

func (m *portMapper) list() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	text := binary.BigEndian.AppendUint32(nil, uint32(m.port()))
	for name, node := range m.nodes {
		text = fmt.Appendf(text, "name %s at port %d\n", name, binary.BigEndian.Uint16(node))
	}
	return text
}
