// Package amqp serves AMQP 0-9-1, as RabbitMQ speaks it. docs/rabbitmq/behaviour.md describes it for users.
//
// This package is not offered to users, and may change in any version.
//
// The gateway is a user of package client, and keeps nothing on its own disk. So every server can serve every connection.
// This package has the sockets and the goroutines. The packages below it decide:
//
//	./internal/channelstate  tags, confirmations and transactions of one channel
//	./internal/vhost         caches and changes the topology; queue arguments, policies, expiry, delays and dead letters
//	internal/amqp/wire       frames, methods and tables
//	internal/amqp/routing    which queues get a message
//	internal/amqp/topology   exchanges, queues, bindings and consumers, and their rules
//
// # Files
//
//	gateway.go               opens the virtual hosts, and accepts connections
//	connection*.go           heartbeats, connection.blocked, shutdown, and direct connections for the management API
//	login.go                 the handshake; permissions.go judges each method, and impersonate.go checks user_id
//	frames.go                reads the socket; input_memory.go bounds the memory for that
//	output*.go               write the socket, and bound the memory for that
//	channel.go               runs the methods of a channel in order, and has their table
//	declare*.go              the methods for queues, exchanges and bindings
//	publish*.go              basic.publish; the table in publish.go compares its four ways
//	consume.go, get.go       basic.consume and basic.get, which receive through subscription*.go
//	settle*.go, tx.go        acknowledgements, rejections and transactions
//	goclients*.go            the clients through which a connection reaches the stores
//	query*.go, metrics*.go   what operators see; queue_purpose.go recognizes delay queues and parking queues
//	audit.go                 audit records and events; refusal_log.go logs refusals
//	import*.go, admin_*.go   calls for the command line
//	errors.go, limits.go     reply codes, timeouts and sizes
//
// # Goroutines
//
// An idle connection has one goroutine, which reads its frames, and hands each method to its channel. The others run only while they have work:
//
//   - A channel's worker carries out its methods in order.
//   - A second goroutine of the channel empties its outbox.
//   - One for each connection writes.
//   - One for each consumer passes on its messages.
//   - One for each login commits its optimistic publishes.
//
// The lock of a channel comes before that of the output, so tags reach the socket in their order. It also comes before that of publishOrder.
package amqp
