// Package contexts reads and writes the file in which a user keeps contexts: named sets of servers,
// with the settings for TLS and for logging in.
//
// The file holds the paths of secrets, never a secret. Users may edit it. [Change] replaces it
// atomically, keeps its comments, and makes it private.
//
// The package does not decide which context a command uses.
package contexts
