package message

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestValidSubjectsAndPatterns(t *testing.T) {
	const subject, pattern, neither = 0, 1, 2
	for text, want := range map[string]int{
		"a": subject, "orders.eu.New York": subject, "ä.€": subject, strings.Repeat("a.", 15) + "a": subject, strings.Repeat("a", 256): subject,
		"*": pattern, ">": pattern, "a.*.c.>": pattern, strings.Repeat("*.", 15) + ">": pattern,
		"": neither, ".": neither, "a.": neither, ".a": neither, "a..b": neither, "a*": neither, "a.b>": neither, "**": neither, ">.a": neither,
		"\xff": neither, strings.Repeat("a.", 16) + "a": neither, strings.Repeat("a", 257): neither,
	} {
		s, p := ValidSubject(text), ValidPattern(text)
		if (s == nil) != (want == subject) || (p == nil) != (want != neither) || s != nil && !errors.Is(s, ErrSubject) {
			t.Errorf("%.40q: as a subject %v, as a pattern %v", text, s, p)
		}
		if MatchSubject(">", text) != (want == subject) {
			t.Errorf("%.40q: only valid subjects match a pattern", text)
		}
	}
	if m := new(Message); m.Subject() != "" || m.SetInt(SubjectField, 1).Subject() != "" || m.SetSubject("a.b").Subject() != "a.b" {
		t.Errorf("subject %q", m.Subject())
	}
}

// Patterns have at most three parts of a and b. So subjects of at most four parts of a, b and c
// show every difference between them.
func TestOverlapAndWithinAgainstAllSubjects(t *testing.T) {
	subjects := []string{"a", "b", "c"}
	for i := 0; strings.Count(subjects[i], ".") < 3; i++ {
		subjects = append(subjects, subjects[i]+".a", subjects[i]+".b", subjects[i]+".c")
	}
	g := newGen(1)
	for range 500 {
		a, others := g.pattern(), []string{g.pattern(), g.pattern(), g.pattern(), g.pattern()}
		common, overlap := Overlap(a, others[0])
		within, shared := true, false
		for _, s := range subjects {
			both := MatchSubject(a, s) && MatchSubject(others[0], s)
			if both != (overlap && MatchSubject(common, s)) {
				t.Fatalf("%s and %s have %q in common, but see %s", a, others[0], common, s)
			}
			shared = shared || both
			within = within && (!MatchSubject(a, s) || slices.ContainsFunc(others, func(p string) bool { return MatchSubject(p, s) }))
		}
		if overlap != shared || Within(a, others) != within {
			t.Fatalf("%s and %v: overlap %v, want %v; within must be %v", a, others, overlap, shared, within)
		}
	}
	if !Within("a.>", []string{"a.*", "a.*.>"}) || Within("a.>", []string{"a.*", "a.*.*"}) || Within("a", nil) {
		t.Error("patterns that cover another one together")
	}
}

func TestJoinSubjects(t *testing.T) {
	tests := []struct{ matcher, patterns, want string }{
		{``, ``, ``},
		{`{ }`, ``, ``},
		{`{"z": 1}`, ``, `{"z":1}`},
		{``, `a.b`, `{"subject":{"like":"a.b"}}`},
		{`{"z":1,"a":2}`, `b.> a.* b.>`, `{"a":2,"subject":{"like":["a.*","b.>"]},"z":1}`},
		{`{"subject":{"not":"a.test"}}`, `a.*`, `{"subject":{"like":"a.*","not":"a.test"}}`},
	}
	for _, tc := range tests {
		patterns := strings.Fields(tc.patterns)
		got, err := JoinSubjects(tc.matcher, patterns...)
		again, _ := JoinSubjects(got, patterns...)
		if err != nil || got != tc.want || again != got {
			t.Errorf("%s and %s: %s, then %s, %v", tc.matcher, tc.patterns, got, again, err)
		}
		if have := mustMatcher(t, got).Subjects(); !slices.Equal(have, slices.Compact(slices.Sorted(slices.Values(patterns)))) {
			t.Errorf("%s has the subjects %v", got, have)
		}
	}
	for _, matcher := range []string{`{`, `{"subject":"a"}`, `{"subject":false}`, `{"subject":{"like":"b"}}`} {
		if _, err := JoinSubjects(matcher, "a"); !errors.Is(err, ErrMatcher) {
			t.Errorf("%s: %v", matcher, err)
		}
	}
	var many []string
	for i := range MaxMatcherValues + 1 {
		many = append(many, fmt.Sprint(i))
	}
	for _, patterns := range [][]string{{"a", "b*"}, many} {
		if _, err := JoinSubjects("", patterns...); !errors.Is(err, ErrSubject) {
			t.Errorf("%.20v: %v", patterns, err)
		}
	}
}

// A search must not check the matchers that want other subjects or values.
func TestIndexFilesPatternsAndListsApart(t *testing.T) {
	var x Index
	for k := range uint64(1000) {
		x.Add(k, mustMatcher(t, fmt.Sprintf(`{"all":{"like":">"},"min":{"min":0},"subject":{"like":["a.%d.*","*.%[1]d.>"]}}`, k)))
		x.Add(1000+k, mustMatcher(t, fmt.Sprintf(`{"all":{"like":">"},"n":[%d,%[1]d.5]}`, k)))
	}
	if len(x.absent.candidates) > 0 || x.fields["min"].steps() > 0 || len(x.fields["all"].patterns.tails.candidates) > 1 {
		t.Fatal("the index checks matchers one by one")
	}
	b := encode(t, Options{}, new(Message).SetString("all", "x").SetInt("min", 1).SetSubject("a.7.b").SetFloat("n", 9.5))
	if got := matching(&x, b, 0); !slices.Equal(got, []uint64{7, 1009}) {
		t.Fatalf("%v match", got)
	}
}
