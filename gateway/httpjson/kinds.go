package httpjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// Kind is a type of parameter.
type Kind struct {
	// Parse converts the JSON of a parameter, which is valid. A parameter of the query is a JSON string.
	Parse func(json.RawMessage) (any, error)
	// Schema has the values that the OpenAPI document offers. Parse may accept more, such as a number in a string.
	Schema Schema
}

// Schema is a JSON Schema. Nobody changes it after it is built.
type Schema = map[string]any

// The kinds that need no arguments.
var (
	Text    = Kind{ParseText, Schema{"type": "string"}}
	Flag    = Kind{ParseFlag, Schema{"type": "boolean"}}
	ID      = Kind{ParseID, Schema{"type": []string{"string", "integer"}, "description": "The id of a message.", "examples": []any{"17"}}}
	Matcher = Kind{ParseMatcher, Schema{
		"type": []string{"object", "string"}, "additionalProperties": true,
		"description": "Fields and their values, as JSON.", "examples": []any{`{"origin":"LAS"}`},
	}}
	Time = Kind{ParseTime, Schema{"type": "string", "description": "A time, or how long ago.", "examples": []any{"2026-03-04T10:00:00Z", "10m"}}}
)

// KindOf returns the kind of a parameter. One that is not among kinds is a text.
func KindOf(name string, kinds map[string]Kind) Kind {
	if kind, ok := kinds[name]; ok {
		return kind
	}
	return Text
}

// ObjectSchema returns the schema of the objects that [Given.Parse] accepts with these names and kinds.
func ObjectSchema(names string, kinds map[string]Kind) Schema {
	properties, required := map[string]Schema{}, []string(nil)
	for name := range strings.FieldsSeq(names) {
		name, needed := strings.CutSuffix(name, "!")
		if properties[name] = KindOf(name, kinds).Schema; needed {
			required = append(required, name)
		}
	}
	s := Schema{"type": "object", "properties": properties, "additionalProperties": false}
	if required != nil {
		s["required"] = required
	}
	return s
}

// ParseText returns a string.
func ParseText(raw json.RawMessage) (any, error) {
	if raw[0] != '"' {
		return nil, errors.New("it must be a string") // the value may be a password
	}
	return Exact(raw)
}

// Literal returns the content of a string, and the JSON of every other value. Half of a surrogate pair becomes U+FFFD.
func Literal(raw json.RawMessage) string {
	if raw[0] == '"' && bytes.IndexByte(raw, '\\') < 0 {
		return string(raw[1 : len(raw)-1])
	}
	var s string
	if raw[0] != '"' || json.Unmarshal(raw, &s) != nil {
		return string(raw)
	}
	return s
}

// Exact is Literal for a text that is stored or compared. It refuses a string that Literal would change.
func Exact(raw json.RawMessage) (string, error) {
	s := Literal(raw)
	if raw[0] == '"' && strings.Contains(s, "\ufffd") && hasHalfPair(raw) {
		return "", errors.New("it has half of a surrogate pair, which is not a character; send whole characters")
	}
	return s, nil
}

// hasHalfPair reports whether a valid JSON string has the escape of a surrogate without its partner.
func hasHalfPair(raw []byte) bool {
	open := false // the last character was the first half of a pair
	for i := 1; i < len(raw); i++ {
		var unit uint64
		if raw[i] == '\\' {
			if i++; raw[i] == 'u' {
				unit, _ = strconv.ParseUint(string(raw[i+1:i+5]), 16, 16) // the JSON is valid
				i += 4
			}
		}
		if second := unit&0xfc00 == 0xdc00; second != open {
			return true
		}
		open = unit&0xfc00 == 0xd800
	}
	return false
}

// ParseMatcher takes the matcher as an object or as a string. Package client checks it.
func ParseMatcher(raw json.RawMessage) (any, error) { return Exact(raw) }

// ParseFlag returns a bool.
func ParseFlag(raw json.RawMessage) (any, error) {
	s := Literal(raw)
	if s != "true" && s != "false" {
		return nil, fmt.Errorf("%.40q is neither true nor false", s)
	}
	return s == "true", nil
}

// OneOf returns the kind of a string that is one of some words.
func OneOf(words ...string) Kind {
	return Kind{Schema: Schema{"type": "string", "enum": words}, Parse: func(raw json.RawMessage) (any, error) {
		s := Literal(raw)
		if !slices.Contains(words, s) {
			return nil, fmt.Errorf("%.40q is not one of %s", s, strings.Join(words, ", "))
		}
		return s, nil
	}}
}

// Number returns the kind of an int.
func Number(least, most int) Kind {
	return Kind{Schema: Schema{"type": "integer", "minimum": least, "maximum": most}, Parse: func(raw json.RawMessage) (any, error) {
		n, err := strconv.Atoi(Literal(raw))
		if err != nil || n < least || n > most {
			return nil, fmt.Errorf("%.40q is not a whole number from %d to %d", Literal(raw), least, most)
		}
		return n, nil
	}}
}

// ParseID refuses 0, which package client would take for all messages.
func ParseID(raw json.RawMessage) (any, error) {
	s := strings.TrimSpace(Literal(raw))
	id, err := message.ParseID(s)
	if err != nil {
		var n uint64
		n, err = strconv.ParseUint(s, 10, 64)
		id = message.ID(n)
	}
	if err != nil || id == 0 {
		return nil, fmt.Errorf("%.40q is not the id of a message; ids begin with 1", s)
	}
	return id, nil
}

// Duration returns the kind of a time.Duration.
func Duration(most time.Duration) Kind {
	about := "A duration, such as 30s."
	if most < math.MaxInt64 {
		about += fmt.Sprintf(" At most %v.", most)
	}
	return Kind{Schema: Schema{"type": "string", "description": about}, Parse: func(raw json.RawMessage) (any, error) {
		d, err := realm.ParseDuration(Literal(raw))
		switch {
		case err != nil || d < 0:
			return nil, fmt.Errorf("%.40q is not a duration such as 30s", Literal(raw))
		case d > most:
			return nil, fmt.Errorf("%v is longer than the limit, %v", d, most)
		}
		return d, nil
	}}
}

// ParseTime returns a time.Time. A duration says how long ago. The caller's time zone is not known, so a time needs an offset.
func ParseTime(raw json.RawMessage) (any, error) {
	s := Literal(raw)
	if ago, err := realm.ParseDuration(s); err == nil && ago >= 0 {
		return time.Now().Add(-ago), nil
	}
	at, problem := message.ParseTimeIn(s, nil)
	if _, other := message.ParseTime(s); problem != other {
		return nil, fmt.Errorf("%.40q: %s", s, problem)
	}
	if problem != "" && lacksPlus(s) {
		return nil, fmt.Errorf("%.40q: %w", s, ErrLostPlus)
	}
	if problem != "" || at.After(time.Unix(0, math.MaxInt64)) {
		return nil, fmt.Errorf("%.40q is neither a time, such as 2026-03-04T10:00:00Z, nor how long ago, such as 10m", s)
	}
	return at, nil
}

// ErrLostPlus is in the error of [ParseTime] for a time whose offset has a space in place of its sign.
var ErrLostPlus = errors.New("its offset has no sign; a + in a query stands for a space, so write it as %2B")

// lacksPlus reports whether a text is a time if its last space is a plus.
func lacksPlus(text string) bool {
	i := strings.LastIndexByte(text, ' ')
	if i < 0 {
		return false
	}
	_, problem := message.ParseTimeIn(text[:i]+"+"+text[i+1:], nil)
	return problem == ""
}

// List returns the kind of a []T. It refuses an empty list, which package client would take for everything.
func List[T any](each Kind) Kind {
	return Kind{Schema: Schema{"type": "array", "items": each.Schema, "minItems": 1, "maxItems": MaxLimit}, Parse: func(raw json.RawMessage) (any, error) {
		if raw[0] != '[' {
			return nil, errors.New("it must be a JSON array in the body")
		}
		var items []T
		for one := range parts(raw) {
			if len(items) == MaxLimit {
				return nil, fmt.Errorf("it has more than %d entries; send several requests", MaxLimit)
			}
			item, err := each.Parse(one)
			if err != nil {
				return nil, fmt.Errorf("entry %d: %w", len(items)+1, err)
			}
			if items == nil { // the others are probably as long as the first
				items = make([]T, 0, min(len(raw)/(len(one)+1)+1, MaxLimit))
			}
			items = append(items, item.(T))
		}
		if len(items) == 0 {
			return nil, errors.New("it is empty; give at least one entry")
		}
		return items, nil
	}}
}
