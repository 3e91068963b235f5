package httpjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
)

// Params are the checked parameters of a request, from its query and its body. The type of a value is
// what its [Kind] returns.
type Params map[string]any

// Value returns a parameter, or the zero value if the request does not have it.
func Value[T any](p Params, name string) T {
	var zero T
	return ValueOr(p, name, zero)
}

// ValueOr is Value with another default.
func ValueOr[T any](p Params, name string, otherwise T) T {
	if v, ok := p[name]; ok {
		return v.(T)
	}
	return otherwise
}

// Text is Value for a string.
func (p Params) Text(name string) string { return Value[string](p, name) }

// Flag is Value for a bool.
func (p Params) Flag(name string) bool { return Value[bool](p, name) }

// ID is Value for the id of a message.
func (p Params) ID(name string) message.ID { return Value[message.ID](p, name) }

// Limit returns how many items a page may have.
func (p Params) Limit() int { return ValueOr(p, "limit", DefaultLimit) }

// Has reports whether the request has a parameter.
func (p Params) Has(name string) bool {
	_, ok := p[name]
	return ok
}

// Given is the JSON of parameters that are not checked yet.
type Given map[string]json.RawMessage

// AddQuery adds the parameters of a query.
func (g Given) AddQuery(raw string) error {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return Invalid("the query cannot be read: %v; percent-encode its values", err)
	}
	for name, values := range query {
		if len(values) > 1 || g[name] != nil {
			return Invalid("parameter %.100q is given twice; remove one", name)
		}
		if !utf8.ValidString(values[0]) {
			return Invalid("parameter %.100q is not UTF-8", name)
		}
		g[name] = message.AppendText(nil, values[0])
	}
	return nil
}

// lists reports whether the names of Parse include one.
func lists(names, name string) bool {
	for known := range strings.FieldsSeq(names) {
		if strings.TrimSuffix(known, "!") == name {
			return true
		}
	}
	return false
}

// Parse checks the parameters of what, such as a route. names has those that it takes, with spaces between
// them, and a ! after each required one. A parameter without a kind is a text.
func (g Given) Parse(what, names string, kinds map[string]Kind) (_ Params, err error) {
	given, p := make([]string, 0, 8), make(Params, len(g))
	for name := range g {
		given = append(given, name)
	}
	slices.Sort(given)
	for _, name := range given {
		if !lists(names, name) {
			known := strings.Fields(strings.ReplaceAll(names, "!", ""))
			advice := fault.Suggest(name[:min(len(name), 100)], known)
			if advice == "" && len(known) > 0 {
				advice = "; it takes " + strings.Join(known, ", ")
			}
			return nil, Invalid("%s has no parameter %.100q%s", what, name, advice)
		}
		if string(g[name]) == "null" {
			// A filter that a script failed to fill in must not select everything.
			return nil, Invalid("parameter %s is null; give a value, or leave it out", name)
		}
		if p[name], err = KindOf(name, kinds).Parse(g[name]); err != nil {
			return nil, Invalid("parameter %s: %v", name, err)
		}
	}
	for name := range strings.FieldsSeq(names) {
		if name, required := strings.CutSuffix(name, "!"); required && !p.Has(name) {
			return nil, Invalid("%s needs the parameter %s", what, name)
		}
	}
	return p, nil
}

// WrongType refuses a body with that header Content-Type.
func WrongType(header string) *Failure {
	return Invalid("the body has the type %.100q; send JSON with the header Content-Type: application/json", header).WithStatus(http.StatusUnsupportedMediaType)
}

// TooLarge refuses a body of more than most bytes.
func TooLarge(most int64) *Failure {
	return Invalid("the body has more than %d bytes; send less", most).WithStatus(http.StatusRequestEntityTooLarge)
}

// AsText returns a body in UTF-8. It accepts what editors and shells save.
func AsText(body []byte) ([]byte, error) {
	if len(body) > 1 && body[0] == '{' && body[1] != 0 && utf8.Valid(body) {
		return body, nil // the usual body needs no copy
	}
	text, err := usertext.Decode(body)
	if err != nil {
		return nil, Invalid("in the body, %v", err)
	}
	return text, nil
}

// BeginsLikeObject reports whether the sender of a text has probably meant a JSON object. cmd.exe keeps single quotes around it.
func BeginsLikeObject(text []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(text, " \t\r\n'"), []byte("{"))
}

// ParseBody returns the members of a body, which is a JSON object or empty. They share its bytes.
func ParseBody(text []byte) (Given, error) {
	value := bytes.TrimSpace(text)
	if len(value) == 0 {
		return Given{}, nil
	}
	if syntax := (*json.SyntaxError)(nil); !valid(text) && errors.As(json.Unmarshal(text, new(json.RawMessage)), &syntax) {
		advice := ""
		if BeginsLikeObject(value) && bytes.IndexByte(value, ':') >= 0 && bytes.IndexByte(value, '"') < 0 {
			advice = "; JSON needs double quotes, which the shells of Windows remove: send a file with curl --data-binary @FILE"
		}
		return nil, Invalid("the body is not a JSON object: %v, at byte %d%s", syntax, syntax.Offset, advice)
	}
	given, err := Members(value)
	if err != nil {
		return nil, Invalid("the body is not a JSON object: %v", err)
	}
	return given, nil
}
