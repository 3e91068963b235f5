// Package relay carries the calls of a client to a server that the client cannot reach, and serves the
// calls that other servers carry here. The admin API connects through the same gateway, within the process,
// and so do the streams of links.
//
// This package is not offered to users, and may change in any version.
package relay
