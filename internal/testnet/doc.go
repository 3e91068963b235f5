// Package testnet is a network in memory, for tests that run servers in the virtual time of a [testing/synctest] bubble.
// A socket would stop the clock of the bubble.
//
// A [Network] has named hosts. The bytes from one host to another travel on a [Link], which a test can cut, silence or
// slow down. Connections have TCP addresses, deadlines and bounded buffers, and they fail with the errors of sockets.
// Networks share nothing, so each bubble makes its own.
//
// The network does not lose, repeat or reorder the bytes of a connection. It knows no name but localhost.
package testnet
