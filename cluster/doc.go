// Package cluster replicates commands to the logs of a majority, applies them to
// a state machine in order, and returns each result to its proposer.
//
// This package is not offered to users, and may change in any version.
//
// A group is a Raft group, the replicated form of one persistence cluster (or of
// the realm itself). A [Replica] is one member of it: Raft and the machine as a
// deterministic object without a goroutine, clock, random source or socket.
// Inputs go in as method calls; [Effects] come out. A [Group] is the shell that
// runs a replica, one turn at a time; a [Host] runs the groups of a server. The
// simulator in integration/sim drives the same Replica with no Group around it.
//
//	            Propose          Append            done
//	proposer ------------> seal ----------> Log ----------> Step(responses)
//	                        |                                    |
//	                        |  Messages                          v
//	                        +----------> Transport         committed entries
//	                                                             |
//	proposer <------------------ Done(result) <--------- Machine.Apply
//
// # Guarantees
//
//   - A replica sends a message that promises something only after the write
//     that holds the promise is done. The log's mode defines "done".
//   - A result comes from applying the command at its own place in the log. "Not
//     done" ([ErrNotLeader], [ErrStopped]) and "unknown" ([ErrUnknownOutcome])
//     are different answers.
//   - Applying is deterministic: time comes out of the entry, stamped by the
//     leader that sealed it.
//   - A checkpoint is one atomic write of state, applied index, first index and
//     collected entries, so no crash leaves a deletion without the state that
//     allowed it.
//   - The state page key 0x00 is the replica's own.
//
// # The right to vote
//
// Raft is safe only while a member keeps what it promised. A copy that may have lost
// something is fenced ([ErrMayHaveForgotten]): no replica is started on it, and nothing
// is sent under its old id. These copies may have lost something: a memory copy after a
// restart, an async copy after a power loss, an empty directory of a known replica, and
// a log shorter than its watermark or its state. A log from an older copy of a disk is
// fenced when another member proves that: see membership_olddisk.go. A new replica can take the place of a
// fenced one: see membership.go.
//
// # Elections
//
// When a leader's server goes down, the others elect a successor before an
// election timeout has passed, unless disks or the network are slow. See
// replica_election.go.
//
// # Standby sites
//
// A voter can become a learner in place (membership_demote.go). A group can commit only what a majority
// of some learners has, too (standby_gate.go).
//
// # Quiet groups
//
// A group without traffic stops ticking and sends nothing. Instead of its
// heartbeats, the keepalives between servers show that the members are alive. See
// replica_quiet.go.
//
// # What it does not do
//
// It does not know messages, stores or durables, decode commands, or choose which
// groups exist and which servers host them. It keeps no bytes: a [Log] does.
package cluster
