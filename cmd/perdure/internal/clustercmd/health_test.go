package clustercmd

import (
	"testing"

	"github.com/perdure/perdure/client/health"
)

func TestNeedsAttention(t *testing.T) {
	s := trio()
	if r := health.Judge(s); needsAttention(r) != nil || firstProblem(r) != "" {
		t.Errorf("a healthy cluster: %v, %q", needsAttention(r), firstProblem(r))
	}
	down(s, 1)
	r := health.Judge(s)
	if err := needsAttention(r); err == nil || err.Error() != "1 of 1 cluster needs attention" {
		t.Errorf("a server is down: %v", err)
	}
	if got := firstProblem(r); got != "service main-2 on server s2 does not run, or cannot be reached" {
		t.Errorf("the first problem is %q", got)
	}
}
