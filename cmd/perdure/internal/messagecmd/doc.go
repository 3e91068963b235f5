// Package messagecmd has the commands that move messages, and that manage what holds them: pub, sub,
// browse, store, durable, map, deadletter and client.
package messagecmd
