package topology

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/wire"
)

func putting(p Policy) func(*Editor) error {
	return func(e *Editor) error {
		if err := p.Prepare(); err != nil {
			return err
		}
		return e.PutPolicies(p)
	}
}

func TestExchangesFollowTheirPolicy(t *testing.T) {
	s := newStored(t)
	s.must(func(e *Editor) error { return e.declare(Declaration{Name: "rest"}) })
	s.must(func(e *Editor) error {
		return e.Bind(routing.Binding{Source: "amq.fanout", Target: routing.Target{Name: "rest"}}, Owner{})
	})
	s.must(func(e *Editor) error {
		return e.ImportExchange(Exchange{Name: "x", Type: routing.Direct, Policy: args(alternateExchange, "amq.fanout")})
	})
	reaches := func(want map[string]int) {
		t.Helper()
		for name, n := range want {
			if got := s.router.Route(nil, name, []string{"k"}, ""); len(got) != n {
				t.Errorf("%q routes to %v, want %d queues", name, got, n)
			}
		}
	}
	s.must(putting(Policy{Name: "all", Definition: args(alternateExchange, "amq.fanout")}))
	s.must((*Editor).DropImported)
	reaches(map[string]int{"x": 1, "amq.direct": 1, "": 0})
	s.must(func(e *Editor) error {
		e.DeletePolicy("all", false)
		return nil
	})
	reaches(map[string]int{"x": 0, "amq.direct": 0, "amq.fanout": 1})
}

func TestRefusedPoliciesChangeNothing(t *testing.T) {
	e := New("/").Edit("d1", func() string { return "d1-1" })
	many := make([]Policy, MaxPolicies+1)
	for i := range many {
		many[i].Name = fmt.Sprint(i)
	}
	checkError(t, e.PutPolicies(many...), wire.PreconditionFailed, "may have 1000 policies")
	checkError(t, e.SetDefaultQueueType(stream), wire.PreconditionFailed, "classic or quorum")
	e.MayDowngrade = true
	checkError(t, e.PutPolicies(many[0]), wire.PreconditionFailed, "realm upgrade")
	checkError(t, e.SetDefaultQueueType(quorum), wire.PreconditionFailed, "realm upgrade")
	if changes := e.Finish(); len(changes) > 0 {
		t.Errorf("the changes are %q", changes)
	}
}

func FuzzPattern(f *testing.F) {
	f.Add(`^(?!amq\.).*(?<!\.dlq)$`, "work")
	f.Fuzz(func(_ *testing.T, text, name string) {
		if p, err := compile(text); err == nil {
			p.matches(name)
		}
	})
}

func TestPatterns(t *testing.T) {
	names := []string{"a", "a.dlq", "amq.x", "b.a", "c)"}
	for text, want := range map[string]string{
		``: "a a.dlq amq.x b.a c)", `\.a`: "b.a", `^a$|^b`: "a b.a", `^[^]a(]`: "b.a c)",
		`^(?!amq\.).*`: "a a.dlq b.a c)", `^(?!amq\.|b)(?!c[)])`: "a a.dlq", `^(?!.*\.dlq$)a`: "a amq.x",
		`^a.*(?<!\.dlq)$`: "a amq.x", `^((?!\.).)*$`: "a c)", `^(?:(?!dlq).)*$`: "a amq.x b.a c)",
		`^(?!a)|b`: "refused", `^(?!a)?b`: "refused", `a(?!b)`: "refused", `^(?=a)`: "refused", `(a)\1`: "refused", `^(?!a`: "refused", `^(?!a)\`: "refused",
	} {
		got := "refused"
		if p, err := compile(text); err == nil {
			got = strings.Join(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !p.matches(name) }), " ")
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
		if _, err := compile(text); !errors.Is(err, errLargePattern) {
			t.Errorf("%.40s: got %v", text, err)
		}
	}
	for _, text := range []string{strings.Repeat("a", maxPattern), `^[\w.-]{1,255}\.\pL+-[0-9a-f]{32}$`} {
		if _, err := compile(text); err != nil {
			t.Errorf("%.40s: %v", text, err)
		}
	}
}
