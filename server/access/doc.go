// Package access finds out who a client is: by its certificate, by a user and password, or by a
// bearer token.
//
// This package is not offered to users, and may change in any version.
//
// realm.Security decides what the client may do. Package guard checks that for each
// call.
//
// An attempt to log in costs the server some 20 ms, and must not let others wait. So few passwords
// are checked at a time, failed attempts have to wait longer and longer, and a right password is
// remembered for a while. So is a wrong one, which counts once however often a client repeats it.
// Equal attempts at the same time share one check. Only keyed sums of them are kept. An attacker at one address
// does not lock out users at other addresses.
package access
