// Package rabbit reads the file of definitions that RabbitMQ exports, and works out what its policies set for each queue and exchange.
//
// It also translates the changes of single users, permissions and virtual hosts that the management API gets.
//
// It does no I/O. It names what Perdure has no place for. Whether a queue, an exchange or a binding is valid is for the gateway to say.
// Its texts never have the values of parameters, because those of shovels and upstreams contain passwords.
//
// This package is not offered to users, and may change in any version.
package rabbit
