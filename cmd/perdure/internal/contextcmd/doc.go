// Package contextcmd has perdure context, which manages the user's named sets of servers.
package contextcmd
