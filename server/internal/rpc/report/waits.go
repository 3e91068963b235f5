package report

import (
	"cmp"
	"fmt"
	"time"

	"github.com/perdure/perdure/internal/findings"
)

// mostWaitsShown bounds the findings about calls that wait.
const mostWaitsShown = 10

// waitingCalls names the users whose calls have long waited for memory at this server.
func (rep *Reporter) waitingCalls() (problems []findings.Finding) {
	waits := rep.Meter.LongWaits()
	for _, w := range waits[:min(len(waits), mostWaitsShown)] {
		text := fmt.Sprintf("calls wait for memory at server %s: user %s, store %s, %d calls, the oldest for %v; other calls of that user hold "+
			"large messages, so look for consumers that do not read and for open transactions, or give the server more memory",
			rep.Process.Name, cmp.Or(w.User, "(no login)"), cmp.Or(w.Store, "(any)"), w.Calls, w.Longest.Truncate(time.Second))
		problems = append(problems, findings.Finding{Kind: findings.CallsWait, Server: rep.Process.Name, Text: text, Problem: true})
	}
	return problems
}
