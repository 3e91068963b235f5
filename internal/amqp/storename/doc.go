// Package storename has the names of the three stores of a virtual host. Each store has an endpoint of the same name.
//
// The virtual host / has the stores amqp, amqp-topology and amqp-letters. For the virtual host shop, each name ends with ".shop".
// Stored data has these names, and the state machine reads them while it applies the log. So they never change.
//
// A definition may give an ordinary store such a name. Only the realm knows which virtual hosts exist.
package storename
