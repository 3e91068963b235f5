package audit

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Outcome is how a request ended.
type Outcome string

// The outcomes.
const (
	Done    Outcome = "done"
	Refused Outcome = "refused" // because of who asked
	Failed  Outcome = "failed"
	Unknown Outcome = "unknown" // it may have been carried out
)

// Record is one line of the log.
type Record struct {
	Time   time.Time `json:"time"`   // set by Log
	Server string    `json:"server"` // set by Log

	User    string  `json:"user"`              // empty: anonymous
	Method  string  `json:"method,omitempty"`  // how the user has logged in
	Address string  `json:"address,omitempty"` // of the client
	Action  string  `json:"action"`            // such as ApplyRealm
	Object  string  `json:"object,omitempty"`  // such as "cluster main"
	Outcome Outcome `json:"outcome"`
	Reason  string  `json:"reason,omitempty"` // code of the error

	// Missing is how many records are not in the log: refusals of one address that were left out, or
	// lines that could not be written.
	Missing int `json:"missing,omitempty"`

	// Stranger says that the client is no user of the realm. Few such records are written.
	Stranger bool  `json:"-"`
	Class    Class `json:"-"`
}

// maxText bounds each text of a record, in bytes. The longest valid name fits.
const maxText = 300

// line returns the record as a line. Characters that act on terminals are escaped.
func (r Record) line() []byte {
	for _, text := range []*string{&r.User, &r.Method, &r.Address, &r.Action, &r.Object, &r.Reason} {
		if len(*text) > maxText {
			end := maxText
			for end > 0 && !utf8.RuneStart((*text)[end]) {
				end--
			}
			*text = (*text)[:end] + "..."
		}
	}
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(r) // it has only texts and numbers
	out := make([]byte, 0, b.Len())
	for _, c := range strings.TrimSuffix(b.String(), "\n") {
		if c <= 0xffff && (unicode.Is(unicode.Cc, c) || unicode.Is(unicode.Cf, c)) {
			out = fmt.Appendf(out, `\u%04x`, c)
		} else {
			out = utf8.AppendRune(out, c)
		}
	}
	return append(out, '\n')
}
