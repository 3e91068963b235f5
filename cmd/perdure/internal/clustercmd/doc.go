// Package clustercmd has the commands about clusters and their states: cluster, link, status, state,
// backup, restore, and server shutdown, which can save states first.
package clustercmd
