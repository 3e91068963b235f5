// Package judge decides which clusters a server can serve. It is a core: it has no goroutine, clock or I/O.
//
// A server that is half alive still sends heartbeats, so its clients have no reason to try another one. The judge
// knows three such states: a disk hangs while a majority has quick ones, the server reaches no majority, or the majority
// follows a leader that the server does not reach.
//
// Invariant: only disks and connections make a server unfit. A cluster without a leader does not, so elections,
// suspensions and busy groups close nothing. Time is counted in looks, so a pause of the process counts as one look.
// No verdict affects safety: a wrong one only makes clients reconnect.
//
// Example: s2 loses its connection to the leader s1, and s3 says that it still follows s1. Ten looks later, s2 is
// unfit. It is fit at the first look that finds the connection, or another leader.
package judge
