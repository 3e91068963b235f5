// Package amqp serves AMQP 0-9-1, as RabbitMQ speaks it. docs/amqp.md describes it for users.
//
// This package is not offered to users, and may change in any version.
//
// The gateway is a user of package client, and keeps nothing on its own disk. So every server can serve every connection.
// This package is the shell; the packages below it decide:
//
//	wire      frames, methods and tables
//	channel   tags, confirmations and transactions of one channel
//	routing   which queues get a message
//	topology  exchanges, queues, bindings and consumers, and their rules
//	vhost     keeps these in a map; sweeps, and moves dead letters
//
// # Goroutines
//
// An idle connection has one goroutine, which reads its frames. It hands each method to its channel. The other goroutines run only
// while they have work: a channel carries out its methods in order, a second goroutine of the channel waits for the outcomes of
// publishes or empties its outbox, and one for each connection writes. Each consumer has a goroutine that passes on its messages.
// One for each login commits its optimistic publishes: see publish_optimistic.go.
//
// The lock of a channel comes before that of the output, so tags reach the socket in their order.
package amqp
