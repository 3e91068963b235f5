// Package devcmd has the commands of perdure dev. It runs servers on this machine in the
// foreground, and its verbs kill, pause and restart them from another terminal.
package devcmd
