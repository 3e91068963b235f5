package peer

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// carried lists the types of messages that one server sends another. All others
// are a node's messages to itself, or to its storage, or proposals, which are
// never forwarded: from the network they would be an attack or a mistake.
var carried = [...]bool{
	pb.MsgApp:            true,
	pb.MsgAppResp:        true,
	pb.MsgVote:           true,
	pb.MsgVoteResp:       true,
	pb.MsgSnap:           true,
	pb.MsgHeartbeat:      true,
	pb.MsgHeartbeatResp:  true,
	pb.MsgTransferLeader: true,
	pb.MsgTimeoutNow:     true,
	pb.MsgReadIndex:      true,
	pb.MsgReadIndexResp:  true,
	pb.MsgPreVote:        true,
	pb.MsgPreVoteResp:    true,
	cluster.MsgHollow:    true,
	cluster.MsgFetch:     true,
	cluster.MsgFetched:   true,
	cluster.MsgMissed:    true,
}

// acceptable reports whether m may travel under e: its type is one that travels,
// and it names the same sender and receiver. Only MsgTransferLeader, when a
// follower passes it on, has another From: the one to be leader.
func acceptable(e cluster.Envelope, m *pb.Message) bool {
	t := m.GetType()
	if t < 0 || int(t) >= len(carried) || !carried[t] {
		return false
	}
	if m.GetTo() != e.To || e.From == 0 || e.To == 0 {
		return false
	}
	return m.GetFrom() == e.From || t == pb.MsgTransferLeader
}

// isAppend reports whether m travels on the append connection.
func isAppend(m *pb.Message) bool {
	t := m.GetType()
	return t == pb.MsgApp || t == cluster.MsgHollow || t == cluster.MsgFetched
}

// traffic is what a server reads on a connection.
type traffic int

const (
	controlTraffic traffic = iota
	appendTraffic
	answerTraffic // on an append connection that it has dialed
)

// has reports whether m belongs to the traffic.
func (t traffic) has(m *pb.Message) bool {
	switch t {
	case appendTraffic:
		return isAppend(m)
	case answerTraffic:
		return accepts(m)
	default:
		return !isAppend(m) && m.GetType() != pb.MsgSnap
	}
}
