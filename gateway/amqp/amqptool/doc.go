// Package amqptool publishes, moves and exports for the command line and the admin API.
//
// This package is not offered to users, and may change in any version.
//
// It is a client, and works with the permissions of its user. The servers check these, and write the audit log.
// Package amqpview has the lists, and decodes messages.
package amqptool
