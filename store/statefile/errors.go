package statefile

import "fmt"

// Code tells what is wrong with a file. Codes are stable, so programs may compare them,
// also with [errors.Is].
type Code string

const (
	// Truncated means that the file ends before its trailer does.
	Truncated Code = "TRUNCATED"
	// Altered means that the file was changed after it was written: a checksum, a
	// length or the order of records is wrong.
	Altered Code = "ALTERED"
	// Foreign means that the file is not a state file.
	Foreign Code = "FOREIGN"
	// Newer means that a later version wrote the file, and this version would misread
	// it. Upgrade the program that reads the file.
	Newer Code = "NEWER"
)

// Error implements error, so that a Code can be compared with [errors.Is].
func (c Code) Error() string { return "statefile: " + string(c) }

// Error describes where a file is wrong, and why.
type Error struct {
	Code     Code
	Position int64 // byte of the file at which the defect begins
	Section  Section
	Reason   string
}

// Error implements error.
func (e *Error) Error() string {
	if e.Code == Foreign {
		return fmt.Sprintf("this is no state file: byte %d, %v: %s", e.Position, e.Section, e.Reason)
	}
	what := map[Code]string{Truncated: "is truncated", Altered: "is altered", Newer: "is of a newer version"}[e.Code]
	text := fmt.Sprintf("state file %s: byte %d, %v: %s", what, e.Position, e.Section, e.Reason)
	if e.Code == Newer {
		text += "; upgrade this program"
	}
	return text
}

// Unwrap returns the code.
func (e *Error) Unwrap() error { return e.Code }
