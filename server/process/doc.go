// Package process has what all parts of a server share: its name and id, its logs and events, and its
// goroutines. It also has the small tools with which their loops wait.
package process
