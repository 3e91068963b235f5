// Package amqp tests the door for AMQP 0-9-1 with programs that were written for RabbitMQ. README.md describes the tests.
//
// They need RabbitMQ, other projects' suites and five languages, so they have the build tag amqp. The script in this
// folder installs everything, and passes its flags to go test:
//
//	integration/amqp/run
//	integration/amqp/run java -side door -only '^Confirm\.'
package amqp
