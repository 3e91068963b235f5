// Package integration has the tests with whole servers in the process of the test. Most need the tag integration, and run in virtual time.
//
// This package is not offered to users, and may change in any version.
//
// The prefix of a file names its topic. The files rig_*.go start the servers, and speak the protocol without the Go client.
package integration
