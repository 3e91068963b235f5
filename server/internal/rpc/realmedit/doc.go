// Package realmedit carries out the changes of the realm that clients ask for: definitions, endpoints,
// users, the edit lock, and the set of servers. The realm's state machine judges a definition itself. This
// package adds the checks that need the clusters or other servers: what a definition would delete, which
// features the servers know, and whether someone can still log in.
//
// This package is not offered to users, and may change in any version.
//
// It applies a definition only to the revision against which it has checked it.
package realmedit
