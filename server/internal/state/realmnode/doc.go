// Package realmnode is this server's part in the realm. A core server founds the realm with the others,
// and has a replica of the realm group. Other servers follow the core servers. Both keep the newest view
// of the realm, in memory and on disk.
//
// This package is not offered to users, and may change in any version.
//
// Other parts read that view, have a majority confirm it, and submit commands to the realm's leader. The
// package also changes the core servers, brings a lost replica of the realm group back, and forms that
// group again when an operator forces it.
package realmnode
