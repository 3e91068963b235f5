// Package amqpview lists the objects of AMQP for the command line and the admin API. It has the questions and answers that
// they exchange with the gateways.
//
// This package is not offered to users, and may change in any version.
//
// Each gateway has a cache of all queues, exchanges and bindings, so one gateway answers for them. Connections, channels and consumers
// are known only to their own gateway, so every server must answer. A [List] names each part that it lacks.
package amqpview
