package message

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestOperators(t *testing.T) {
	values := map[string]Value{
		"eu": String("eu"), "'7'": String("7"), "a.b": String("a.b"), "a.b.c": String("a.b.c"), "a.*": String("a.*"), "a..b": String("a..b"),
		"7": Int(7), "7.0": Float(7), "7.5": Float(7.5), "-0.0": Float(math.Copysign(0, -1)), "nan": Float(math.NaN()), "inf": Float(math.Inf(1)),
		"2^53+1": Int(1<<53 + 1), "2^53.0": Float(1 << 53), "maxint": Int(math.MaxInt64), "2^63.0": Float(1 << 63),
		"true": Bool(true), "false": Bool(false), "bytes": Bytes([]byte("eu")), "array": Ints([]int64{7}), "absent": {},
	}
	tests := []struct{ member, want string }{
		{`["eu",7]`, "7 7.0 eu"},
		{`{"is":7.0}`, "7 7.0"},
		{`{"is":0}`, "-0.0"},
		{`{"is":true}`, "true"},
		{`[false]`, "false"},
		{`{"is":9007199254740993}`, "2^53+1"},
		{`{"is":9223372036854775808}`, "2^63.0"},
		{`{"is":"a.*"}`, "a.*"},
		{`{"like":"a.*"}`, "a.b"},
		{`{"like":"a.>"}`, "a.b a.b.c"},
		{`{"like":"a.b.>"}`, "a.b.c"},
		{`{"like":["*","*.*.c"]}`, "'7' a.b.c eu"},
		{`{"like":">","not":{"like":"a.>"}}`, "'7' eu"},
		{`{"min":7,"max":7.5}`, "7 7.0 7.5"},
		{`{"min":7,"max":8,"not":7}`, "7.5"},
		{`{"max":7.25}`, "-0.0 7 7.0"},
		{`{"min":9007199254740993}`, "2^53+1 2^63.0 inf maxint"},
		{`{"min":9223372036854775808}`, "2^63.0 inf"},
		{`{"min":8,"max":9223372036854775807}`, "2^53+1 2^53.0 maxint"},
		{`{"not":{"min":-1e300}}`, "'7' a.* a..b a.b a.b.c absent array bytes eu false nan true"},
	}
	for _, tc := range tests {
		m := mustMatcher(t, `{"f":`+tc.member+`}`)
		var x Index
		x.Add(1, m)
		var got []string
		for name, v := range values {
			msg := new(Message).SetInt("other", 7)
			if v.Kind() != 0 {
				msg.Set("f", v)
			}
			b := encode(t, Options{}, msg)
			if m.Match(b, 0) {
				got = append(got, name)
			}
			if m.Match(b, 0) != (len(matching(&x, b, 0)) == 1) {
				t.Errorf("%s: the index disagrees about %s", tc.member, name)
			}
		}
		if slices.Sort(got); strings.Join(got, " ") != tc.want {
			t.Errorf("%s matches %v, want %s", tc.member, got, tc.want)
		}
	}
}

// Pages and saved states hold these texts. Never change a row.
func TestOperatorsHaveOneText(t *testing.T) {
	for text, want := range map[string]string{
		`["x"]`:                                  `{"is":"x"}`,
		`[7, 7.0, 70e-1]`:                        `{"is":7}`,
		`{"is": [true, 2.5, "b", 10, -3, "a"]}`:  `["a","b",-3,2.5,10,true]`,
		`[-0.0, 1e18, 1e19, 0.0000001, false]`:   `[0,1e-07,1000000000000000000,1e+19,false]`,
		`{"like": ["b.>", "a.*", "b.>"]}`:        `{"like":["a.*","b.>"]}`,
		`{"like": ["a"]}`:                        `{"like":"a"}`,
		`{"not": ["x"]}`:                         `{"not":"x"}`,
		`{"not": {"is": [2, 1]}}`:                `{"not":[1,2]}`,
		`{"not": {"max": 1, "like": "a"}}`:       `{"not":{"like":"a","max":1}}`,
		`{"not":3,"max":9.0,"min":0,"is":[3,4]}`: `{"is":[3,4],"min":0,"max":9,"not":3}`,
	} {
		m := mustMatcher(t, `{"f":`+text+`}`)
		if want = `{"f":` + want + `}`; m.String() != want || mustMatcher(t, want).String() != want || !UsesOperators(want) {
			t.Errorf("%s is %s, want %s", text, m, want)
		}
	}
}

func TestOperatorErrors(t *testing.T) {
	list := func(n int, entry string) string {
		return "[" + strings.Repeat(entry+",", n-1) + entry + "]"
	}
	for member, want := range map[string]string{
		`{}`:                      "at byte 6, in \"f\": the object has no operator",
		`[]`:                      "at byte 7, in \"f\": the list is empty",
		`[1,]`:                    "at byte 9, in \"f\": expected a string, a number",
		`[1 2]`:                   "expected ','",
		`[[1]]`:                   "expected a string, a number",
		`[null]`:                  "expected a string, a number",
		`1.5`:                     `write {"is":1.5}`,
		`{"gt":1}`:                `at byte 7, in "f": "gt" is not an operator`,
		`{"min":1,"min":2}`:       "min is there twice",
		`{"min":"a"}`:             "expected a number",
		`{"min":2,"max":1.5}`:     "min is above max",
		`{"max":1e999}`:           "too large",
		`{"not":{"not":1}}`:       "another not",
		`{"not":{}}`:              "no operator",
		`{"like":1}`:              "expected text",
		`{"like":["a", "a.>.b"]}`: `at byte 20, in "f": "a.>.b": > must be the last part`,
		list(65, "1"):             "at most 64 entries",
		list(2, `"`+strings.Repeat("v", 257)+`"`): "257 bytes",
	} {
		m, err := ParseMatcher(`{"f":` + member + `}`)
		if m != nil || !errors.Is(err, ErrMatcher) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: %v, want %s", member, err, want)
		}
	}
	mustMatcher(t, `{"f":`+list(64, "1")+`}`)

	// A short escape has a long canonical text, which a replica could not read from its pages.
	var texts []string
	for i := range 64 {
		texts = append(texts, fmt.Sprintf(`"%d%s"`, i, strings.Repeat(`\b`, 250)))
	}
	if _, err := ParseMatcher(`{"f":[` + strings.Join(texts, ",") + `]}`); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a canonical text beyond the limit: %v", err)
	}
}

// The texts are those of release 0.2.0.
func TestBasicMatchersHaveNoOperators(t *testing.T) {
	for text, want := range map[string]string{
		`{"a":["x"]}`:       `message: bad matcher: at byte 6, in "a": expected a string, an integer, true or false, found '['`,
		`{"a":{"is":true}}`: `message: bad matcher: at byte 6, in "a": expected a string, an integer, true or false, found '{'`,
		`{"a":1.5}`:         `message: bad matcher: at byte 6, in "a": 1.5 is not an integer of 64 bits, and matchers compare only these`,
	} {
		if _, err := ParseBasicMatcher(text); err == nil || err.Error() != want {
			t.Errorf("%s: %v", text, err)
		}
	}
	if UsesOperators(`{"a":"[{","b":1,"c":true,"d":false}`) || UsesOperators(``) || UsesOperators(`{"a":[`) {
		t.Error("a text without operators uses them")
	}
}

func TestUnindexed(t *testing.T) {
	for text, want := range map[string]bool{
		``: false, `{"a":false}`: false, `{"a":[1]}`: false, `{"a":{"like":">"}}`: false, `{"a":{"min":1},"b":"x"}`: false,
		`{"a":{"min":1}}`: true, `{"a":{"not":1},"b":true}`: true, `{"a":{"not":{"like":"a"}}}`: true,
	} {
		if mustMatcher(t, text).Unindexed() != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
}

func TestHints(t *testing.T) {
	got := mustMatcher(t, `{"a":true,"b":false,"c":7,"d":"x.*","e":"x","f":"2*3","g":{"is":true}}`).Hints()
	want := []string{`{"c":{"is":7}}`, `{"d":{"like":"x.*"}}`}
	if len(got) != len(want) {
		t.Fatalf("hints %v", got)
	}
	for i, h := range got {
		if !strings.HasSuffix(h.Text, ", write "+want[i]) || h.Weak != (i == 0) {
			t.Errorf("%+v, want %s", h, want[i])
		}
	}
}

// naiveMatch matches as the documentation says. It shares no code with Matcher.
func naiveMatch(t testing.TB, matcher string, m *Message) bool {
	var members map[string]any
	d := json.NewDecoder(bytes.NewReader([]byte(matcher)))
	d.UseNumber()
	if err := d.Decode(&members); err != nil && strings.TrimSpace(matcher) != "" {
		t.Fatalf("%q: %v", matcher, err)
	}
	for name, member := range members {
		v, present := m.Get(name)
		truthy := present && !v.Equal(Bool(false))
		holds := false
		switch member := member.(type) {
		case bool:
			holds = truthy == member
		case map[string]any:
			if want, ok := member["exists"]; ok {
				holds = present == want
			} else if want, ok := member["truthy"]; ok {
				holds = truthy == want
			} else {
				holds = naiveHolds(member, v)
			}
		case json.Number:
			holds = v.Kind() == KindInt64 && naiveHolds(member, v)
		default:
			holds = naiveHolds(member, v)
		}
		if !holds {
			return false
		}
	}
	return true
}

// naiveHolds reports whether a field satisfies a value, a list or operators. An absent field is the zero Value.
func naiveHolds(want any, v Value) bool {
	switch want := want.(type) {
	case string:
		return v.Equal(String(want))
	case bool:
		return v.Equal(Bool(want))
	case json.Number:
		order, ok := naiveCompare(v, want)
		return ok && order == 0
	case []any:
		return slices.ContainsFunc(want, func(one any) bool { return naiveHolds(one, v) })
	}
	for operator, x := range want.(map[string]any) {
		holds := false
		switch operator {
		case "is", "not":
			holds = naiveHolds(x, v) == (operator == "is")
		case "min", "max":
			order, ok := naiveCompare(v, x.(json.Number))
			holds = ok && (order == 0 || order > 0 == (operator == "min"))
		case "like":
			patterns, many := x.([]any)
			if !many {
				patterns = []any{x}
			}
			s, _ := v.AsString()
			holds = slices.ContainsFunc(patterns, func(p any) bool { return naiveLike(p.(string), s) })
		}
		if !holds {
			return false
		}
	}
	return true
}

func naiveCompare(v Value, literal json.Number) (order int, ok bool) {
	want := new(big.Float)
	if n, err := literal.Int64(); err == nil {
		want.SetInt64(n)
	} else {
		f, _ := literal.Float64()
		want.SetFloat64(f)
	}
	if n, ok := v.AsInt(); ok {
		return new(big.Float).SetInt64(n).Cmp(want), true
	}
	if f, ok := v.AsFloat(); ok && !math.IsNaN(f) {
		return big.NewFloat(f).Cmp(want), true
	}
	return 0, false
}

var naiveSubject = regexp.MustCompile(`^[^.*>]+(\.[^.*>]+){0,15}$`)

func naiveLike(pattern, subject string) bool {
	want, have := strings.Split(pattern, "."), strings.Split(subject, ".")
	if last := len(want) - 1; want[last] == ">" && len(have) > last {
		want, have = want[:last], have[:last]
	}
	return len(subject) <= 256 && naiveSubject.MatchString(subject) && slices.EqualFunc(want, have, func(w, h string) bool { return w == "*" || w == h })
}

// FuzzMatchers: each matcher, its canonical text and an index of many agree with the naive matcher.
func FuzzMatchers(f *testing.F) {
	for seed := range uint64(20) {
		f.Add(newGen(seed).matcherText(), seed)
	}
	f.Fuzz(func(t *testing.T, first string, seed uint64) {
		g := newGen(seed)
		texts := []string{g.matcherText()}
		if _, err := ParseMatcher(first); err == nil {
			texts[0] = first
		}
		for range 20 {
			texts = append(texts, g.matcherText())
		}
		var x Index
		var matchers []*Matcher
		for key, text := range texts {
			x.Add(uint64(key), mustMatcher(t, text))
			matchers = append(matchers, mustMatcher(t, mustMatcher(t, text).String()))
		}
		for range 30 {
			m := g.flat()
			b := encode(t, Options{}, m)
			var want []uint64
			for key, text := range texts {
				naive := naiveMatch(t, text, m)
				if naive {
					want = append(want, uint64(key))
				}
				if matchers[key].Match(b, 0) != naive {
					t.Fatalf("%s on %s: want %v", text, m.AppendJSON(nil), naive)
				}
			}
			if got := matching(&x, b, 0); !slices.Equal(got, want) {
				t.Fatalf("%s: the index finds %v, want %v of %q", m.AppendJSON(nil), got, want, texts)
			}
		}
	})
}
