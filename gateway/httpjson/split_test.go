package httpjson

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"testing"
	"unicode/utf8"
)

// FuzzParseBody compares the splitting of objects and arrays with encoding/json.
func FuzzParseBody(f *testing.F) {
	for _, seed := range []string{
		``, ` {} `, `[]`, `7`, `{"a":1,"a":2}`, `{"a`, `{"\u0061" : [ 1 , {"b":"]\\"} , "\"," , [ ] ] , "" : null}`, "{\n\t\"a\":\r\n-1.5e3\n}", "\u00a0{}",
	} {
		f.Add([]byte(seed))
	}
	same := func(a, b json.RawMessage) bool { return bytes.Equal(a, b) }
	f.Fuzz(func(t *testing.T, text []byte) {
		if !utf8.Valid(text) {
			return
		}
		got, err := ParseBody(text)
		if err != nil || len(bytes.TrimSpace(text)) == 0 {
			return
		}
		var want map[string]json.RawMessage
		if err := json.Unmarshal(text, &want); err != nil || !maps.EqualFunc(got, want, same) {
			t.Fatalf("%q has the members %q, want %q: %v", text, got, want, err)
		}
		for _, member := range got {
			var elements []json.RawMessage
			if member[0] == '[' && (json.Unmarshal(member, &elements) != nil || !slices.EqualFunc(slices.Collect(parts(member)), elements, same)) {
				t.Fatalf("%q has the elements %q, want %q", member, slices.Collect(parts(member)), elements)
			}
		}
	})
}
