// Package peer carries messages between servers over framed TCP. It implements
// cluster.Transport for all groups of a process and calls cluster.Receiving.
//
// This package is not offered to users, and may change in any version.
//
// # What it guarantees
//
//   - A message that arrives is the one that was sent. Every frame has a checksum over
//     its header and one over its payload. Entries that carry their own checksum are
//     compared with that instead.
//   - It comes from the server it claims to come from, as far as the connection
//     is authenticated; from the same realm; and never of a type that only a
//     local Raft node may produce.
//   - Messages of one group to one server keep their order within their
//     connection. "Connections" below says which one a message takes. Any message
//     may be lost. None is repeated.
//   - Every queue is bounded, Send never blocks, and a peer that is slow, silent
//     or broken costs its own connection and nothing else.
//   - A snapshot's reader sees io.EOF only when the whole stream arrived.
//   - Close joins every goroutine.
//
// # What it does not do
//
// It does not encrypt: Options.Dial, Options.Listener and Options.Identify are
// where TLS goes. It does not know which replica lives where: Options.Accept
// decides that. It does not resend: Raft does. Peers are trusted not to lie
// about terms and indexes.
//
// # Connections
//
// A server dials one connection for control (everything but MsgApp; heartbeats
// of many groups travel in one frame), one for appends, one per snapshot and one
// per call. On a connection that it dialed, a server only sends, and reads answers.
// On a connection that it accepted, it only receives, and answers. After the handshake,
// a stream (DialStream) carries another protocol instead, in both directions. So two servers
// that know each other have two control connections, one for each direction.
//
// All MsgApp of a group share an append connection, empty ones too: an empty MsgApp that
// overtook the entries before it would be rejected and cost the follower its
// place in the pipeline. cluster.MsgHollow and cluster.MsgFetched travel there too.
//
// Two things save time:
//
//   - A MsgAppResp that accepts an append returns on that append's connection, in a control
//     frame. It does so only while the control connection works, and overtakes only
//     heartbeats, their answers, MsgReadIndex and its own kind. See answers.go.
//   - If several groups are busy, the server dials up to seven more append connections, each for
//     one group. These lanes have numbers in their Hello. See lanes.go.
//
// If a connection is idle, Send itself writes a small message, as far as the socket
// takes it without waiting. The connection's writer, a goroutine of its own, sends
// everything else, and the rest of such a frame.
//
// The transport calls PeerUp when the control connections of both directions stand,
// and PeerDown as soon as either ends. These calls alternate, and never overlap for
// one server. The other connections of a dead server may still hold messages. The
// transport delivers them, and then calls StillDown.
//
// Every 50 to 100 ms ([Options].Beat) the dialing side of a control
// connection sends its clock, and the accepting side echoes it. These keepalives show
// that the servers are alive, so groups without traffic need no heartbeats of their
// own. A side that hears nothing for 5 s closes the connection. Whenever a dialed control
// connection ends, its server also ends the append connections that it has dialed.
//
// A second process with a server's id is refused while the first is alive, that is
// if the first was heard on a control connection within the last 1.5 s.
//
// # Frames
//
// Integers in headers are little-endian, varints are unsigned LEB128.
//
//	offset  size
//	0       2     magic "Pd"
//	2       1     framing version, 2
//	3       1     type
//	4       4     length of the payload
//	8       4     how much of the payload the next checksum covers
//	12      4     CRC32C of that much of the payload
//	16      4     CRC32C of bytes 0 to 15
//
// The payload's checksum covers all of it, except the data of entries in an append
// frame that carry their own checksum, as all commands do. It does cover the lengths
// and checksums of these entries, and the receiver compares the data of each with its
// checksum. So a leader sums an entry once, whatever the number of its followers. The
// frame's checksum covers all other entries (configuration changes).
//
// Each type has a greatest length; the whole is at most 40 MiB. Payloads above
// 1 MiB are read in steps, so that memory follows the bytes that came, not the
// length that was announced.
//
// The first frame each way is a Hello and a Welcome of api/peer/v1. A control or
// append frame holds the sender's realm id (16 bytes) and messages one after the
// other; see message.go for their form. A snapshot is a head frame (realm id and
// the MsgSnap), chunks, and an end mark with the total length and checksum. The receiver sends an offer frame after the head frame:
// what it has of interrupted snapshots (cluster.Offering). A call is a request frame
// (kind, body) and an answer or failure frame.
//
// # Messages for standbys
//
// Four types of messages beside Raft's let entries cross to a standby site once. They have the
// form of all messages, and each comes from the server that its envelope names. Term is the
// leader's, and Index is the index before the entries. Context is four varints: the replica
// that has the entries (the source), their count, the term of the last one, and the size of their data.
//
//	type            from, to          connection  further fields
//	64  MsgHollow   leader, standby   append      LogTerm and Commit of the MsgApp
//	65  MsgFetch    standby, source   control
//	66  MsgFetched  source, standby   append      the entries; none is a refusal
//	67  MsgMissed   standby, leader   control
//
// A standby announces that it knows them with Vote = 1 in its MsgHeartbeatResp. LogTerm in
// a MsgHeartbeat is the first index that a standby lacks.
//
// # Testimonies
//
// A MsgReadIndexResp without entries has a testimony in its context: see past.go in package cluster. RejectHint
// in a MsgHeartbeat is the term of the entry that Commit names.
//
// # Catching up
//
// Vote in a MsgHeartbeat is the leader's applied index, if that is above Commit.
//
// # Who owns bytes
//
// Send encodes control messages at once and keeps nothing. An append's entries are kept
// until they are written, by reference: nobody may change them. A received append frame
// has a buffer of its own, which its entries alias. The buffer is reused only after the
// receiver has released it (cluster.Arrival). Received control messages alias nothing.
package peer
