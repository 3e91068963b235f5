// Package amqpapi serves RabbitMQ's management API. docs/amqp-api.md describes it for users.
//
// This package is not offered to users, and may change in any version.
//
// It only translates. A request takes one of three ways:
//
//	lists of the topology          the gateway's cache, after the leader has confirmed it; counts.go adds the messages
//	declare, purge, publish, get   an AMQP connection within the process: see channel.go
//	all others                     what the command calls, with a client in the user's name
package amqpapi
