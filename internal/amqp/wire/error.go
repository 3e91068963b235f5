package wire

import (
	"fmt"
	"strings"
)

// Code is a reply code.
type Code uint16

// The reply codes. Those from 403 to 406 close a channel. NoRoute returns a message, and the others close the connection.
const (
	Success            Code = 200
	NoRoute            Code = 312
	ConnectionForced   Code = 320
	AccessRefused      Code = 403
	NotFound           Code = 404
	ResourceLocked     Code = 405
	PreconditionFailed Code = 406
	FrameError         Code = 501
	SyntaxError        Code = 502
	CommandInvalid     Code = 503
	ChannelError       Code = 504
	UnexpectedFrame    Code = 505
	ResourceError      Code = 506
	NotAllowed         Code = 530
	NotImplemented     Code = 540
	InternalError      Code = 541
)

var codeNames = map[Code]string{
	Success: "REPLY_SUCCESS", NoRoute: "NO_ROUTE", ConnectionForced: "CONNECTION_FORCED", AccessRefused: "ACCESS_REFUSED", NotFound: "NOT_FOUND",
	ResourceLocked: "RESOURCE_LOCKED", PreconditionFailed: "PRECONDITION_FAILED", FrameError: "FRAME_ERROR", SyntaxError: "SYNTAX_ERROR",
	CommandInvalid: "COMMAND_INVALID", ChannelError: "CHANNEL_ERROR", UnexpectedFrame: "UNEXPECTED_FRAME", ResourceError: "RESOURCE_ERROR",
	NotAllowed: "NOT_ALLOWED", NotImplemented: "NOT_IMPLEMENTED", InternalError: "INTERNAL_ERROR",
}

// String returns the name of the code in the specification, such as NOT_FOUND.
func (c Code) String() string { return codeNames[c] }

// Soft reports whether the code closes only a channel.
func (c Code) Soft() bool { return c >= AccessRefused && c <= PreconditionFailed }

// Error is a reason to close a channel or a connection.
type Error struct {
	Code  Code
	Text  string
	Cause ID // the method that failed, or 0

	Inequivalent bool // a declaration differs from the first one
}

// Errorf returns an [*Error] with a formatted text.
func Errorf(code Code, format string, args ...any) error {
	return &Error{Code: code, Text: fmt.Sprintf(format, args...)}
}

// Error returns the reply text, which begins with the name of the code.
func (e *Error) Error() string { return e.Code.String() + " - " + e.Text }

// Close returns the method that tells the error: id is ChannelClose or ConnectionClose. A reply text has at most 255 bytes.
func (e *Error) Close(id ID) *Method {
	text := strings.ToValidUTF8(e.Error(), "?")
	if len(text) > MaxShort {
		text = strings.ToValidUTF8(text[:MaxShort-3], "") + "..."
	}
	return &Method{ID: id, Code: e.Code, Text: text, Cause: e.Cause}
}
