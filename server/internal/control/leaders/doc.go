// Package leaders moves the leadership of groups between servers: when an operator asks, to a preferred
// service, to spread the load, away from a full disk, and when this server stops. Package placement
// decides about preference and load.
//
// This package is not offered to users, and may change in any version.
//
// The package also watches the disks and the memory of this server, and reports a shortage to the others and as an event.
package leaders
