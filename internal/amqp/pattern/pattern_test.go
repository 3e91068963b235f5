package pattern

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func FuzzPattern(f *testing.F) {
	f.Add(`^(?!amq\.).*(?<!\.dlq)$`, "work")
	f.Fuzz(func(_ *testing.T, text, name string) {
		if p, err := Compile(text); err == nil {
			p.Matches(name)
		}
	})
}

func TestPatterns(t *testing.T) {
	names := []string{"a", "a.dlq", "amq.x", "b.a", "c)"}
	for text, want := range map[string]string{
		``: "a a.dlq amq.x b.a c)", `\.a`: "b.a", `^a$|^b`: "a b.a", `^[^]a(]`: "b.a c)",
		`^(?!amq\.).*`: "a a.dlq b.a c)", `^(?!amq\.|b)(?!c[)])`: "a a.dlq", `^(?!.*\.dlq$)a`: "a amq.x",
		`^a.*(?<!\.dlq)$`: "a amq.x", `^((?!\.).)*$`: "a c)", `^(?:(?!dlq).)*$`: "a amq.x b.a c)",
		`(?i)^A.*(?<!\.DLQ)$`: "a amq.x", `^(?i)a.*(?<!\.DLQ)$`: "a amq.x",
		`^(?!a)|b`: "refused", `^(?!a)?b`: "refused", `a(?!b)`: "refused", `^(?=a)`: "refused", `(a)\1`: "refused", `^(?!a`: "refused", `^(?!a)\`: "refused",
	} {
		got := "refused"
		if p, err := Compile(text); err == nil {
			got = strings.Join(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !p.Matches(name) }), " ")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestPatternsHaveABoundedSize(t *testing.T) {
	long := "(?:" + strings.Repeat("a", 100) + "){1000}"
	for _, text := range []string{
		long, "(?:" + long + "){0,}", "^" + strings.Repeat("(?!a{1000})", 10), strings.Repeat(`\pL`, 90), "^" + strings.Repeat("(?!a)", 200),
	} {
		if _, err := Compile(text); !errors.Is(err, ErrLarge) {
			t.Errorf("%.40s: got %v", text, err)
		}
	}
	for _, text := range []string{strings.Repeat("a", 32<<10), `^[\w.-]{1,255}\.\pL+-[0-9a-f]{32}$`} {
		if _, err := Compile(text); err != nil {
			t.Errorf("%.40s: %v", text, err)
		}
	}
}

func TestAnyCaseAlsoHoldsForWhatIsExcluded(t *testing.T) {
	p, err := CompileAnyCase(`^(?!.*dead)jobs`)
	if err != nil || !p.Matches("JOBS.1") || p.Matches("jobs.DEAD") {
		t.Errorf("got %+v, %v", p, err)
	}
}
