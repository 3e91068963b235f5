// Package leaders moves the leadership of groups between servers: when an operator asks, to a preferred
// service, to spread the load, away from a full disk, and when this server stops. Package placement
// decides about preference and load.
package leaders
