// Package fitness tells every part of a server which clusters the server cannot serve, and why.
//
// Package judge decides that, and package watchdog posts the verdicts on the [Board].
// Reading a verdict takes no lock, so each request may do it.
package fitness
