package cli

import (
	"io"
	"os"
)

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

// NewProgram returns a program with these streams. It escapes text for standard error, and all
// output for a terminal. The caller asks out whether the output was complete.
func NewProgram(args []string, stdin io.Reader, stdout, stderr io.Writer, environ []string) (p *Program, out *CheckedWriter) {
	p = &Program{Args: args, Stdin: stdin, Environ: environ}
	if width, _ := p.size(stderr); width > 0 && p.Variable("TERM") != "dumb" {
		terminal := stderr
		p.line = &statusLine{terminal: terminal, width: func() int { width, _ := p.size(terminal); return width }}
		stderr = &sharedWriter{p.line, stderr, false}
		if width, _ := p.size(stdout); width > 0 {
			stdout = &sharedWriter{p.line, stdout, false}
		} else if hasMode(stdout, os.ModeNamedPipe|os.ModeSocket) {
			stdout = &sharedWriter{p.line, stdout, true}
		}
	}
	out = &CheckedWriter{Writer: stdout}
	p.Stdout, p.Stderr = out, TextWriter{Writer: stderr}
	if p.Width() > 0 {
		p.Stdout = &terminalOutput{w: out}
	}
	return p, out
}
