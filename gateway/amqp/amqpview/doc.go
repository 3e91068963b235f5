// Package amqpview lists the objects of AMQP for the command line and the admin API. It has the questions and answers that
// they exchange with the doors.
//
// This package is not offered to users, and may change in any version.
//
// Each door has a copy of all queues, exchanges and bindings, so one door answers for them. Connections, channels and consumers
// are known only to their own door, so every server must answer. A [List] names each part that it lacks.
package amqpview
