// Package process has what all parts of a server share: its name and id, its logs and events, and its
// goroutines. It also has the small tools with which their loops wait.
//
// This package is not offered to users, and may change in any version.
package process
