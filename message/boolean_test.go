package message

import (
	"errors"
	"strings"
	"testing"
)

func TestBooleans(t *testing.T) {
	names := []string{"true", "false", "zero", "text", "absent"}
	b := encode(t, Options{}, new(Message).SetBool("a", true), new(Message).SetBool("a", false), new(Message).SetInt("a", 0),
		new(Message).SetString("a", ""), new(Message).SetInt("b", 1))
	const present, absent, truthy, falsy = "true false zero text", "absent", "true zero text", "false absent"
	for text, want := range map[string]struct{ typed, stored string }{
		`{"a":true}`:             {truthy, present},
		`{"a":false}`:            {falsy, absent},
		`{"a":{"exists":true}}`:  {present, present},
		`{"a":{"exists":false}}`: {absent, absent},
		`{"a":{"truthy":true}}`:  {truthy, truthy},
		`{"a":{"truthy":false}}`: {falsy, falsy},
	} {
		check := func(parse func(string) (*Matcher, error), text, want string) {
			t.Helper()
			m, err := parse(text)
			if err != nil || m.String() != text {
				t.Fatalf("%s is read as %v: %v", text, m, err)
			}
			var x Index
			var search Search
			x.Add(1, m)
			search.Start(&x, b)
			var matched, found []string
			for i, name := range names {
				if m.Match(b, i) {
					matched = append(matched, name)
				}
				if len(search.Match(i, nil)) > 0 {
					found = append(found, name)
				}
			}
			if strings.Join(matched, " ") != want || strings.Join(found, " ") != want {
				t.Errorf("%s matches %v, and an index finds %v; want %s", text, matched, found, want)
			}
		}
		check(ParseMatcher, text, want.typed)
		check(ParseStoredMatcher, text, want.stored)
		check(ParseStoredMatcher, mustMatcher(t, text).Stored(""), want.typed)
	}
}

func TestStoredKeepsOldMembers(t *testing.T) {
	for _, c := range []struct{ typed, present, want string }{
		{`{"a":true}`, `{"a":true}`, `{"a":true}`},
		{`{"a":true,"b":false}`, `{"a":true}`, `{"a":true,"b":{"truthy":false}}`},
		{`{"a":{"exists":true}}`, `{"a":true}`, `{"a":true}`},
		{`{"a":false}`, `{"a":true}`, `{"a":{"truthy":false}}`},
		{`{"a":true}`, `{"a":{"exists":true}}`, `{"a":{"truthy":true}}`},
		{`{"a":{"truthy":true}}`, `{"a":true}`, `{"a":{"truthy":true}}`},
	} {
		if got := mustMatcher(t, c.typed).Stored(c.present); got != c.want {
			t.Errorf("%s over %s is stored as %s, want %s", c.typed, c.present, got, c.want)
		}
	}
	if !SameStored(`{"a":true}`, `{"a":{"exists":true}}`) || SameStored(`{"a":true}`, `{"a":{"truthy":true}}`) {
		t.Error("a stored true is not the same as exists")
	}
	if exists, truthy := Readings(`{"a":false,"b":1}`); exists != `{"a":{"exists":false},"b":1}` || truthy != `{"a":{"truthy":false},"b":1}` {
		t.Errorf("the readings are %s and %s", exists, truthy)
	}
}

func TestTestsStandAlone(t *testing.T) {
	for _, value := range []string{`{"exists":1}`, `{"exists":true,"min":1}`, `{"not":{"truthy":true}}`, `{"exists":true,"truthy":true}`} {
		if _, err := ParseMatcher(`{"a":` + value + `}`); !errors.Is(err, ErrMatcher) {
			t.Errorf("%s: %v", value, err)
		}
	}
}
