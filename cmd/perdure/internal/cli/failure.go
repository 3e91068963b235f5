package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// Reasons of errors that the command line itself finds. Servers and the client have others.
const (
	reasonUsage       = "USAGE"
	ReasonFailed      = "FAILED"
	ReasonInterrupted = "INTERRUPTED"
	ReasonTimeout     = "TIMEOUT"
	reasonRealm       = "REALM_INVALID"
	ReasonLost        = "LOST"
	reasonWouldDelete = "WOULD_DELETE"
	ReasonDifferent   = "DIFFERENT"
	reasonIncomplete  = "INCOMPLETE"
	reasonAttention   = "ATTENTION"
)

// ownReasons are the reasons that servers do not use.
var ownReasons = []string{
	reasonUsage, ReasonFailed, ReasonInterrupted, ReasonTimeout, ReasonLost, reasonWouldDelete,
	"UNAVAILABLE", "CLOSED", "WINDOW_FULL", "NOT_FOUND",
}

// usageError is the error of a command that was used wrongly.
type usageError struct {
	command string
	err     error
}

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

// Usagef returns an error of a command that was used wrongly. The exit status is 2.
func Usagef(cmd *cobra.Command, format string, args ...any) error {
	return &usageError{cmd.CommandPath(), fmt.Errorf(format, args...)}
}

// Failure is an error with a reason that the command line chose.
type Failure struct {
	reason string
	err    error
}

func (e *Failure) Error() string { return e.err.Error() }
func (e *Failure) Unwrap() error { return e.err }

// Failuref returns an error with a reason. Text and JSON show the reason.
func Failuref(reason, format string, args ...any) error {
	return &Failure{reason, fmt.Errorf(format, args...)}
}

// Incomplete returns the error of a command that did only a part of its job. missing lists the
// other part. If it is empty, Incomplete returns nil.
func Incomplete(what string, missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	return Failuref(reasonIncomplete, "%s: %s", what, strings.Join(missing, "; "))
}

// NeedsAttention is the error of a command that has examined servers and clusters and found
// something to remedy. The exit status is 4.
type NeedsAttention struct {
	What string
	List []string // in detail; empty if the command has printed it
}

func (e *NeedsAttention) Error() string { return e.What }

// AlreadyReported is an error that the command has printed itself. It only sets the exit code.
type AlreadyReported struct{ Err error }

func (e *AlreadyReported) Error() string { return e.Err.Error() }
func (e *AlreadyReported) Unwrap() error { return e.Err }

// InvalidRealm is the error of a realm definition that is invalid whatever the servers have.
type InvalidRealm struct {
	File     string
	Problems realm.Problems
}

func (e *InvalidRealm) Error() string {
	return fmt.Sprintf("%s is not a valid definition: %s", e.File, CountOf(len(e.Problems), "problem"))
}

// ErrorView is an error as JSON shows it.
type ErrorView struct {
	Reason    string           `json:"reason"`
	Message   string           `json:"message"`
	Retryable bool             `json:"retryable"`
	Cause     string           `json:"cause,omitempty"`
	Durable   string           `json:"durable,omitempty"`
	Leader    *client.Leader   `json:"leader,omitempty"`
	Problems  []client.Problem `json:"problems,omitempty"`
	Deletes   []Deletion       `json:"deletes,omitempty"` // of WOULD_DELETE
	Attention []string         `json:"attention,omitempty"`

	*Progress // of a pub or an import that stopped early
}

// Fail reports err on standard error and returns the exit code.
func (p *Program) Fail(cmd *cobra.Command, err error) int {
	code := ExitFailed
	var usage *usageError
	if errors.As(err, &usage) {
		code = ExitUsage
	}
	var done *AlreadyReported
	if errors.As(err, &done) {
		return code
	}
	c := Describe(err)
	c.Message += withoutLeader(cmd, c.Reason)
	if c.Reason == reasonIncomplete {
		code = exitPartly
	}
	if c.Reason == reasonAttention {
		code = exitAttention
	}
	if p.wantsJSON(cmd) {
		_ = p.WriteJSON(p.Stderr, map[string]ErrorView{"error": c})
		return code
	}
	text := c.Message
	if usage != nil {
		see := "; see "
		if strings.HasSuffix(text, "?") {
			see = " See "
		}
		text += see + usage.command + " --help"
	}
	var invalid *InvalidRealm
	if errors.As(err, &invalid) {
		for _, problem := range invalid.Problems {
			fmt.Fprintln(p.Stderr, problem.String())
		}
		c.Problems = nil // these lines have shown them, as realm validate does
	}
	fmt.Fprintf(p.Stderr, "perdure: %s (%s)\n", text, c.Reason)
	for _, problem := range c.Problems {
		if line := ProblemLine("", problem); c.Reason != "INVALID_ARGUMENT" || !strings.Contains(text, line) { // a refusal of rules has them in its text
			fmt.Fprintf(p.Stderr, "  %s\n", line)
		}
	}
	if c.Progress != nil {
		c.Progress.Print(p.Stderr, c.Reason == "INVALID_ARGUMENT")
	}
	for _, text := range c.Attention {
		width, _ := p.size(p.Stderr)
		fmt.Fprintln(p.Stderr, strings.Join(Wrap("  "+text, width), "\n"))
	}
	for _, d := range c.Deletes {
		fmt.Fprintf(p.Stderr, "  %s: %s\n", d.Path, d.Effect())
	}
	return code
}

// Describe finds the reason of an error.
func Describe(err error) ErrorView {
	c := ErrorView{Reason: ReasonFailed, Message: err.Error()}
	var usage *usageError
	var own *Failure
	var answered *client.Error
	var problems *realm.Problems
	var invalid *InvalidRealm
	var deletes *WouldDelete
	var state *statefile.Error
	var attention *NeedsAttention
	switch {
	case errors.As(err, &usage):
		c.Reason = reasonUsage
	case errors.As(err, &own):
		c.Reason = own.reason
	case errors.As(err, &attention):
		c.Reason, c.Attention = reasonAttention, attention.List
	case errors.As(err, &state):
		c.Reason = "STATE_" + string(state.Code)
	case errors.Is(err, context.Canceled):
		if c.Reason = ReasonInterrupted; !errors.As(err, &answered) { // an earlier answer says more
			c.Message = "interrupted"
		}
	case errors.As(err, &answered):
		c.Reason, c.Retryable, c.Leader, c.Problems = answered.Reason, answered.Retryable, answered.Leader, answered.Problems
		c.Cause, c.Durable = answered.Cause, answered.Durable
	case errors.As(err, &deletes):
		c.Reason, c.Retryable, c.Deletes = reasonWouldDelete, deletes.unknown(), deletes.Deletes
	case errors.As(err, &invalid):
		c.Reason, c.Problems = reasonRealm, ClientProblems(invalid.Problems)
	case errors.As(err, &problems):
		c.Reason, c.Problems = reasonRealm, ClientProblems(*problems)
	case errors.Is(err, context.DeadlineExceeded):
		c.Reason, c.Retryable = ReasonTimeout, true
	}
	var part *PartialError
	if errors.As(err, &part) {
		c.Progress = part.Progress
	}
	if errors.Is(err, client.ErrTLS) {
		c.Reason, c.Retryable = "TLS", false
	}
	// An unknown outcome matters more than its cause.
	if errors.Is(err, client.ErrOutcomeUnknown) {
		c.Reason, c.Cause, c.Durable = "OUTCOME_UNKNOWN", "", ""
	}
	c.Message = plainText(c.Message, c.Reason)
	return c
}

// withoutLeader returns advice for commands that copy messages from a leader, if there is no
// leader: each service can still write the messages on its own disk.
func withoutLeader(cmd *cobra.Command, reason string) string {
	if reason != "NO_LEADER" || cmd == nil {
		return ""
	}
	cluster := "CLUSTER"
	switch cmd.CommandPath() {
	case "perdure backup":
	case "perdure cluster backup", "perdure store export":
		if service := cmd.Flags().Lookup("service"); service != nil && service.Changed {
			return "" // the user has done that already
		}
		if n := cmd.Flags().NArg(); n == 2 || n == 1 && cmd.Name() == "backup" {
			cluster = ShellQuote(cmd.Flags().Arg(0))
		}
	default:
		return ""
	}
	return "; to save what one disk still has: perdure cluster backup " + cluster + " --service SERVICE --file FILE"
}

// plainText removes names of packages and codes from an error text, because they mean nothing to
// people. The reason is shown separately.
func plainText(text, reason string) string {
	return usertext.Plain(text, func(part string) bool {
		_, code := perdurepb.Reason_value["REASON_"+part]
		return code || slices.Contains(ownReasons, part) || part == reason || part == "client" || part == "message"
	})
}

// ClientProblems converts the problems of a realm definition to the type that package client has
// for them.
func ClientProblems(problems realm.Problems) []client.Problem {
	out := make([]client.Problem, len(problems))
	for i, p := range problems {
		out[i] = client.Problem{Line: p.Line, Column: p.Column, Path: p.Path, Message: p.Message, Warning: p.Warning}
	}
	return out
}

// ProblemLine formats a problem as compilers do: FILE:LINE:COLUMN: text.
func ProblemLine(file string, p client.Problem) string {
	return realm.Problem{File: file, Line: p.Line, Column: p.Column, Path: p.Path, Message: p.Message, Warning: p.Warning}.String()
}

// wantsJSON reports whether the user wants JSON. It also finds an -o that was not parsed, because
// an earlier flag was wrong.
func (p *Program) wantsJSON(cmd *cobra.Command) bool {
	if cmd != nil {
		if f := cmd.Flags().ShorthandLookup("o"); f != nil && f.Changed {
			return f.Value.String() == string(FormatJSON)
		}
	}
	for i, arg := range p.Args {
		if arg == "--" {
			break
		}
		if slices.Contains([]string{"-ojson", "-o=json", "--output=json"}, arg) {
			return true
		}
		if (arg == "-o" || arg == "--output") && i+1 < len(p.Args) && p.Args[i+1] == "json" {
			return true
		}
	}
	return p.Variable(variable("output")) == string(FormatJSON)
}

// WriteJSON writes v as an indented document.
func (p *Program) WriteJSON(w io.Writer, v any) error {
	e := json.NewEncoder(ForJSON(w))
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}
