// Package idle makes idle subscriptions cheap, at both ends of their streams.
//
// A stream rests while it has nothing to say. It then shares its heartbeats with the others of its connection ([Pulse]), and
// its goroutines end until there is work ([Alarm]). After a failure, idle subscriptions open their next streams a few at a time ([Ramp]).
//
// The package knows no frames and no transport.
package idle
