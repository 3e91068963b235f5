// Package virtual puts every RPC, and every route that may change something, to each inner object of a virtual host.
//
// The calls come from the descriptors of the protocol and from the server's OpenAPI documents. Each needs a row in decisions_test.go.
// After each call, a client of AMQP empties all queues, and compares their messages with a ledger of the confirmed ones.
// The same calls show that a user gets no content of a message that it may not read: see marks_test.go.
//
//	go test -tags integration ./integration/virtual
//	go test -tags integration ./integration/virtual -run 'TestEveryCall/Purge$' -program FILE    against release 0.4.0, which fails
package virtual
