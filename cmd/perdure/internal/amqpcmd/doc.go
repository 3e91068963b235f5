// Package amqpcmd has the command perdure amqp.
package amqpcmd
