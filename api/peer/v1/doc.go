// Package peerpb is the contract between the servers of one realm: the
// handshake of a connection and the messages that are rare.
//
// This package is not offered to users, and may change in any version.
//
// It is generated from peer.proto. A server speaks with servers of its own and of
// the previous version, so fields are added, and removed only a version after the
// last use. Frequent messages (Raft messages, heartbeats) are not part of this
// contract: package cluster/peer encodes them by hand.
package peerpb
