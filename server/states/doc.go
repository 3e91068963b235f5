// Package states saves, loads and backs up the states of the services on one server.
//
// This package is not offered to users, and may change in any version.
//
// [States.Save] writes the state of a service to a client or into the server's state
// directory. [States.Load] replicates a saved state into a cluster. [States.RunBackups]
// saves services on the schedule of their clusters. [StartLoads] continues a cluster with the
// state that its servers have saved at their shutdown. It also implements --load, which
// loads the newest saved state into a cluster that is unused.
//
// The package reaches the other parts of the server through the functions in [Options],
// [StartOptions] and [Target].
//
// # Guarantees
//
//   - A saved state is that of one entry of the log. The service continues while it is
//     saved.
//   - A load replicates nothing before the whole file was verified and fits the cluster.
//   - A load replaces the content of a store only if the client has asked for that.
//   - A client that repeats an interrupted load continues it. A client that repeats a
//     committed load changes nothing, as long as the cluster was not resumed.
//   - A file in the state directory is there as a whole or not at all. Clients reach no
//     file outside that directory.
//   - The server ends a save whose client reads too slowly, or during which the log's
//     disk runs full: until a save ends, the log cannot free space. It ends a load whose
//     client sends nothing for a minute.
//   - A backup is deleted only after a newer one was made.
//   - With --load, only the leader of an unused cluster loads a state. It replaces no
//     content.
//
// # What it does not do
//
// It does not suspend a cluster that is in use; the operator does that first. It knows
// neither gRPC nor status codes.
package states
