package catalog

import (
	"fmt"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// Code is the outcome of a command.
type Code uint8

const (
	OK          Code = iota + 1
	Conflict         // the expected revision is not the newest; nothing changed
	Invalid          // the document has Problems; nothing changed
	Refused          // Detail says why; nothing changed
	Undecodable      // the bytes are not a command; they were counted, and nothing else changed
	Locked           // Owner has locked the realm; nothing changed
	ReadOnly         // a definition changes something that is read-only, as Detail says; nothing changed
)

var codeWords = [...]string{"unknown", "ok", "conflict", "invalid", "refused", "undecodable", "locked", "read-only"}

func (c Code) String() string {
	if int(c) >= len(codeWords) {
		return codeWords[0]
	}
	return codeWords[c]
}

// Result is the result of a command. It is equal on every replica.
type Result struct {
	Code      Code
	Revision  uint64          // the newest, after the command
	Changes   []realm.Change  // of an Apply
	Problems  []realm.Problem // of an Apply; with OK these are warnings
	ServerID  uint64          // of a Register
	Detail    string          // if not OK: the cause, and what to do
	Owner     string          // if Locked: of the edit lock
	Unchanged bool            // of a PauseLink: the link had that state already
	Lock      *Lock           // of a SetLock: the edit lock that there is now, or nil
}

func (r Result) String() string {
	s := fmt.Sprintf("%s at revision %v", r.Code, usertext.Revision(r.Revision))
	if r.Detail != "" {
		s += ": " + r.Detail
	}
	return s
}
