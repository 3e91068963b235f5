package fault

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestOnlyProgramsAreChallengedForPasswords(t *testing.T) {
	for name, c := range map[string]struct {
		header http.Header
		basic  bool
	}{
		"curl":                {http.Header{"User-Agent": {"curl/8"}}, true},
		"Node.js":             {http.Header{"User-Agent": {"node"}, "Accept-Language": {"*"}, "Sec-Fetch-Mode": {"cors"}}, true},
		"PowerShell":          {http.Header{"User-Agent": {"Mozilla/5.0 WindowsPowerShell/5.1"}}, true},
		"browser":             {http.Header{"Sec-Fetch-Site": {"same-origin"}}, false},
		"browser without TLS": {http.Header{"User-Agent": {"Mozilla/5.0"}, "Accept-Language": {"en"}}, false},
	} {
		answer := http.Header{}
		Advise(answer, &http.Request{Header: c.header}, http.StatusUnauthorized, 0)
		if got := strings.Join(answer.Values("WWW-Authenticate"), ", "); strings.HasPrefix(got, "Basic ") != c.basic || !strings.Contains(got, "Bearer ") {
			t.Errorf("%s gets %s", name, got)
		}
	}
}

func TestRetryAfterIsNeverTooEarly(t *testing.T) {
	for pause, want := range map[time.Duration]string{0: "1", time.Second: "1", 28100 * time.Millisecond: "29"} {
		answer := http.Header{}
		if Advise(answer, new(http.Request), http.StatusTooManyRequests, pause); answer.Get("Retry-After") != want {
			t.Errorf("%v gives %v", pause, answer)
		}
	}
}
