package importer

import (
	"fmt"

	"github.com/perdure/perdure/client"
)

// invalidArgument is the reason of errors about the input and the session file.
const invalidArgument = "INVALID_ARGUMENT"

// Error is an error that the import itself found: in the options, the input, the session
// file or the target. Errors of servers are those of package client.
//
// errors.Is compares an Error with the Err variables of package client. errors.As finds
// the *portable.Error about a line that is not a message; its Try names a setting that may
// help.
type Error struct {
	// Reason is one of the stable codes of package client, such as NO_SUCH_STORE.
	Reason string
	// Message says what is wrong, and where.
	Message string
	// Session says that the session file cannot be used. Remove it, or choose another with
	// Options.Session.
	Session bool
	// NeedsMap says that the input has values of a map. Name the map with Options.Map.
	NeedsMap bool
	// Overwrites says that a line would replace another value of a map. Allow that with Options.Overwrite.
	Overwrites bool

	cause error // or nil
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Is reports whether target is the Err variable of package client for the reason.
func (e *Error) Is(target error) bool { return (&client.Error{Reason: e.Reason}).Is(target) }

// Unwrap returns the underlying error, if there is one.
func (e *Error) Unwrap() error { return e.cause }

func refusal(reason string, cause error, format string, args ...any) *Error {
	return &Error{Reason: reason, Message: fmt.Sprintf(format, args...), cause: cause}
}
