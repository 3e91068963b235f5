package topology

import (
	"fmt"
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
	if changes := e.Finish(); len(changes) > 0 {
		t.Errorf("the changes are %q", changes)
	}
}
