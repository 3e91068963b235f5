// Package wire reads and writes the frames, methods, properties and tables of AMQP 0-9-1, with RabbitMQ's errata.
//
// A decoder allocates nothing by a length that the sender has announced. Its results are parts of the text that it was given.
// A [Table] stays encoded, so the gateway passes it on byte for byte.
package wire
