package cli

import "io"

// The exit codes.
const (
	ExitOK     = 0
	ExitFailed = 1
	ExitUsage  = 2
	exitPartly = 3 // the command did only a part of its job

	exitAttention = 4 // the command found something that needs attention
)

// Program has the arguments, streams and environment of a run. No other code of this package reads
// standard files, arguments or the environment.
type Program struct {
	Args    []string
	Stdin   io.Reader
	Stdout  io.Writer
	Stderr  io.Writer
	Environ []string

	line *statusLine // nil if standard error is not a terminal
}
