package httpjson

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/perdure/perdure/internal/usertext"
)

// Verbatim is an answer with keys that users have chosen. It writes its ids as strings itself.
type Verbatim struct{ Value any }

// Encode returns the JSON of an answer, with ids as strings.
func Encode(answer any) ([]byte, error) {
	if v, ok := answer.(Verbatim); ok {
		return json.Marshal(v.Value)
	}
	text, err := json.Marshal(answer)
	return quoteIDs(text), err
}

// idKeys are the endings of the keys whose numbers can exceed 2^53.
var idKeys = [][]byte{[]byte(`"id`), []byte(`_id`), []byte(`"token`), []byte(`"incarnation`)}

// quoteIDs turns the numbers of idKeys into strings. The text must come from json.Marshal. A quote in a
// string follows a backslash, so only real keys match.
func quoteIDs(text []byte) []byte {
	out := make([]byte, 0, len(text)+len(text)/16)
	for {
		before, after, found := bytes.Cut(text, []byte(`":`))
		if out = append(out, before...); !found {
			return out
		}
		out, text = append(out, `":`...), after
		digits := len(after) - len(bytes.TrimLeft(after, "0123456789"))
		for _, key := range idKeys {
			if digits > 0 && bytes.HasSuffix(before, key) {
				out, text = append(append(append(out, '"'), after[:digits]...), '"'), after[digits:]
				break
			}
		}
	}
}

// ListOf returns a list that JSON shows as [], not as null, if it is empty.
func ListOf[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// Write sends a whole answer.
func Write(w http.ResponseWriter, status int, body []byte) {
	_ = Answer(w, status, body) // the caller may have disconnected
}

// Answer is Write for a sender that must know if the answer has not left.
func Answer(w http.ResponseWriter, status int, body []byte) error {
	body = usertext.Harmless(body) // curl prints it to a terminal
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)+1))
	w.WriteHeader(status)
	return Send(w, body)
}

// Send sends a line at once.
func Send(w http.ResponseWriter, line []byte) error {
	control := http.NewResponseController(w)
	if err := control.SetWriteDeadline(time.Now().Add(WritePatience)); err != nil {
		return err
	}
	if _, err := w.Write(append(line, '\n')); err != nil {
		return err
	}
	return control.Flush()
}
