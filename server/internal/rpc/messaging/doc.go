// Package messaging serves the programs of users: publishers, subscribers, browsers, readers of keys,
// requests and replies, groups and locks. It implements the gRPC service Messages, and the calls of the
// service Admin with which programs manage their own durables and groups.
//
// This package is not offered to users, and may change in any version.
//
// Handlers are thin: decode, check, call, encode. A publish stream proposes batches to the group of the
// store's cluster. A subscribe stream attaches to the service's dispatch, reads the bodies of the messages
// that it hands out from the log, and sends them.
//
// A publish is confirmed after its entry was applied on this server, which led then. A batch is validated
// before it enters the log, so every batch in the log decodes. A refused batch closes its attempt in the
// log, in order.
package messaging
