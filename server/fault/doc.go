// Package fault has the errors that a server sends to its clients.
//
// This package is not offered to users, and may change in any version.
//
// A [Fault] has a reason, a text, and, where it helps, the leader to ask instead.
// [Of] translates the errors of other packages, and [OfResult] the results of
// commands. [Suggest] proposes the name that a user has probably mistyped.
//
// # Guarantees
//
//   - Every reason has one status code, and says whether the same request can succeed
//     later.
//   - An error that has no reason becomes REASON_INTERNAL, and its text stays on the
//     server.
//
// # What it does not do
//
// It neither logs nor sends. The parts of the server do, and package route adds the leader.
package fault
