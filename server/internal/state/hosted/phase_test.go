package hosted

import (
	"errors"
	"strings"
	"testing"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/findings"
)

// No text decides the phase, not even one that begins as the reason of a fenced service does.
func TestPhaseOfAServiceThatDoesNotRun(t *testing.T) {
	t.Parallel()
	lost := func(need *Need) *Member {
		h := &Member{Err: cluster.ErrMayHaveForgotten, Progress: new(Progress)}
		h.Needs.Store(need)
		return h
	}
	for name, tc := range map[string]struct {
		service *Member
		want    Phase
	}{
		"not made yet":      {nil, Waiting},
		"held back":         {&Member{Waiting: "x"}, Waiting},
		"failed":            {&Member{Err: errors.New("x")}, Stopped},
		"just lost":         {lost(nil), Lost},
		"waits for others":  {lost(&Need{Text: findings.NoReturn + "x"}), Lost},
		"needs an operator": {lost(&Need{Text: "x", Operator: true}), Fenced},
	} {
		if got, _ := tc.service.Phase(); got != tc.want {
			t.Errorf("%s: phase %d, want %d", name, got, tc.want)
		}
		why := Unready(tc.service)
		if why == "" {
			t.Errorf("%s: it is ready", name)
		}
		if tc.want == Fenced && !strings.HasPrefix(why, findings.NoReturn) {
			t.Errorf("%s: /readyz says %q", name, why)
		}
	}
}
