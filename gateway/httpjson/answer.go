package httpjson

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/perdure/perdure/internal/usertext"
)

// Verbatim marks the answer that embeds it as one with keys that users have chosen. Such an answer writes its
// ids as strings itself.
type Verbatim struct{}

func (Verbatim) verbatim() {}

// Encode returns the JSON of an answer, with ids as strings.
func Encode(answer any) ([]byte, error) {
	page, isPage := answer.(*Browsed)
	if isPage {
		return page.encode()
	}
	text, err := json.Marshal(answer)
	if _, ok := answer.(interface{ verbatim() }); ok {
		return text, err
	}
	return quoteIDs(text), err
}

// Marshal is json.Marshal without the escapes for HTML, which take six bytes for one. No answer is HTML.
func Marshal(v any) ([]byte, error) {
	var text line
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(text, lineEnd), err // Send finds room for its line end
}

type line []byte

func (l *line) Write(p []byte) (int, error) {
	*l = append(*l, p...)
	return len(p), nil
}

var (
	lineEnd  = []byte("\n")
	jsonType = []string{"application/json"} // answers share it, and nothing changes it
)

// EncodedSize returns about how many bytes a body has in an answer: a control character takes six.
func EncodedSize[T string | []byte](body T) int {
	size := len(body) / 3 * 4
	if len(body) > 4<<10 { // the escapes of a small one do not matter
		for i := range len(body) {
			if c := body[i]; c < ' ' || c == 0x7f {
				size += 5
			}
		}
	}
	return size
}

// idKeys are the endings of the keys whose numbers can exceed 2^53.
var idKeys = [][]byte{[]byte(`"id`), []byte(`_id`), []byte(`"token`), []byte(`"incarnation`)}

// IsID reports whether answers have the number of this key as a string.
func IsID(key string) bool { return endsInID([]byte(`"` + key)) }

func endsInID(text []byte) bool {
	return slices.ContainsFunc(idKeys, func(key []byte) bool { return bytes.HasSuffix(text, key) })
}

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
		if digits > 0 && endsInID(before) {
			out, text = append(append(append(out, '"'), after[:digits]...), '"'), after[digits:]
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
	if !printable(body) {
		body = usertext.Harmless(body) // curl prints it to a terminal
	}
	w.Header()["Content-Type"] = jsonType
	w.Header().Set("Content-Length", strconv.Itoa(len(body)+1))
	w.WriteHeader(status)
	return Send(w, body)
}

// Send sends a line at once. It may use the capacity behind the line, and never copies the line.
func Send(w http.ResponseWriter, line []byte) error {
	control := http.NewResponseController(w)
	if err := control.SetWriteDeadline(time.Now().Add(WritePatience)); err != nil {
		return err
	}
	if len(line) == cap(line) {
		if _, err := w.Write(line); err != nil {
			return err
		}
		line = lineEnd
	} else {
		line = append(line, '\n')
	}
	if _, err := w.Write(line); err != nil {
		return err
	}
	return control.Flush()
}
