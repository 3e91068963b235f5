package httpjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
)

// The functions of this file take JSON that is known to be valid, without white space around it. So they only
// look for the ends of values. A json.Decoder would check and copy a batch of messages again at each depth.

// Members splits a JSON object. Unlike json.Unmarshal, it refuses a key that occurs twice.
func Members(object json.RawMessage) (Given, error) {
	if object[0] != '{' {
		return nil, errors.New("it does not begin with {")
	}
	members, name, isKey := Given{}, "", true
	for part := range parts(object) {
		switch {
		case isKey && len(members) == maxMembers:
			return nil, fmt.Errorf("it has more than %d keys", maxMembers)
		case isKey:
			name = Literal(part)
		case members[name] != nil:
			return nil, fmt.Errorf("it has the key %.100q twice", name)
		default:
			members[name] = part
		}
		isKey = !isKey
	}
	return members, nil
}

// parts yields the elements of an array, or the keys and values of an object in turn.
func parts(outer json.RawMessage) iter.Seq[json.RawMessage] {
	return func(yield func(json.RawMessage) bool) {
		for rest := outer[1 : len(outer)-1]; ; {
			if rest = bytes.TrimLeft(rest, " \t\r\n,:"); len(rest) == 0 {
				return
			}
			end := valueEnd(rest)
			if !yield(rest[:end:end]) {
				return
			}
			rest = rest[end:]
		}
	}
}

// valueEnd returns the length of the value with which text begins.
func valueEnd(text []byte) int {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i += closingQuote(text[i:])
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case ' ', '\t', '\r', '\n', ',', ':':
			if depth == 0 {
				return i
			}
		}
	}
	return len(text)
}

// closingQuote returns where the string ends with which text begins.
func closingQuote(text []byte) int {
	for at := 0; ; {
		at += 1 + bytes.IndexByte(text[at+1:], '"')
		escapes := 0
		for text[at-1-escapes] == '\\' {
			escapes++
		}
		if escapes%2 == 0 {
			return at
		}
	}
}
