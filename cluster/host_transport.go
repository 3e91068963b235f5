package cluster

import (
	"io"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Envelope says who sent a peer message, as whom, to whom. A receiver drops a
// message whose realm, group or epoch is not its own, whose From is retired, or
// whose incarnation is older than one it has seen from that replica.
type Envelope struct {
	Group       uint64 // group id, never reused
	Epoch       uint16 // of the group
	From, To    uint64 // replica ids
	Incarnation uint64 // random, of the sending process
}

// Transport carries messages between servers. It belongs to a process; all its
// groups share it.
type Transport interface {
	// Send queues m for a server and never blocks. A message may be lost, repeated or
	// late. It reports false when the message was dropped at once because the queue is
	// full or no connection stands. Entries of m are shared.
	Send(server uint64, e Envelope, m *pb.Message) bool
	// SendSnapshot sends m, of type MsgSnap, and the output of body on a connection of
	// its own, and runs done once with the outcome. It does not block; body runs on
	// another goroutine.
	SendSnapshot(server uint64, e Envelope, m *pb.Message, body func(io.Writer) error, done func(error))
}

// Beat is the shortest interval at which servers send each other keepalives: see
// [Host.Beat].
const Beat = 50 * time.Millisecond

// Arrival says how a message was received.
type Arrival struct {
	// Lone says that only messages for the same group wait behind this one, as far
	// as the transport can tell. The receiver may then take as long as the disk does.
	Lone bool
	// Release, if not nil, returns the memory that holds the data of the message's
	// entries. That memory is then overwritten. The receiver calls Release at most
	// once, when nobody reads the data any more. If it never does, the garbage
	// collector frees the memory.
	Release func()
}

// Receiving is what a transport calls, from its own goroutines.
type Receiving interface {
	// Receive takes a message. It must not block for long unless a.Lone is set.
	Receive(server uint64, e Envelope, m *pb.Message, a Arrival)
	// ReceiveSnapshot takes a snapshot; it returns when body was read.
	ReceiveSnapshot(server uint64, e Envelope, m *pb.Message, body io.Reader) error
	// PeerUp and PeerDown say that the control connection to a server came or
	// went. PeerDown follows at once when the other process ends.
	PeerUp(server uint64)
	PeerDown(server uint64)
	// StillDown follows the last message of a connection that has outlived PeerDown.
	// The receiver must not conclude from that message that the server runs.
	StillDown(server uint64)
	// Wall reports the wall clock of another server, in nanoseconds since 1970. It is
	// called once in a Beat, as a keepalive.
	Wall(server uint64, theirs int64)
	// Echo says that another server has answered a keepalive that left this one at
	// the moment left, which has a monotonic reading. It is called as often as Wall.
	Echo(server uint64, left time.Time)
}
