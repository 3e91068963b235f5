// Package broker starts the two AMQP brokers that tests compare: one node of RabbitMQ, and three Perdure servers with the door.
// Both accept the user guest with the password guest, listen only on loopback, and end with their test.
//
// The package works only on Linux. integration/amqp/run installs RabbitMQ.
package broker
