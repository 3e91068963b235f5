// Package amqpapi serves RabbitMQ's management API. docs/rabbitmq/management-api.md describes it for users.
//
// This package is not offered to users, and may change in any version.
//
// It only translates. A request takes one of four ways:
//
//	lists of the topology          the gateway's cache, after the leader has confirmed it; counts.go adds the messages
//	declare, purge, publish, get   an AMQP connection within the process: see channel.go
//	users, permissions, vhosts     a revision of the realm definition: see provision.go
//	all others                     what the command calls, with a client in the user's name
package amqpapi
