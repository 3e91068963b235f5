package fleet

import (
	"regexp"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/findings"
)

// forgotten is part of a server's message about a fenced service that cannot return, so
// do not wait for it.
const forgotten = findings.NoReturn

// FencedError means that a server runs, and that only its fenced services keep it
// from being ready.
type FencedError struct {
	Server string
	Why    []string // a line for each service
}

func (e *FencedError) Error() string {
	return strings.ReplaceAll(e.Server+" is up and takes no part: "+strings.Join(e.Why, "; "), " cluster: ", " ")
}

// saysSuspended reports whether a line of a server says that a cluster is suspended.
// Do not wait for such a cluster: it stays suspended until an operator resumes it.
func saysSuspended(line string) bool {
	return strings.HasPrefix(line, "cluster ") && strings.Contains(line, " is suspended; ")
}

// awaits finds the name of the server for which a new cluster waits.
var awaits = regexp.MustCompile(`does not run yet; service .* on server (.*): a new cluster begins when`)

// silent finds the names of the servers that a service with lost data needs.
var silent = regexp.MustCompile(`(?:do not answer|run this version): (\S+(?:, \S+)*): `)

// own removes the problems that only a server outside of the fleet can end, because
// this process does not start that server.
func (n *Node) own(problems []string) (own []string) {
	for _, p := range problems {
		m := awaits.FindStringSubmatch(p)
		if m == nil {
			m = silent.FindStringSubmatch(p)
		}
		if m == nil || n.absent == nil || !slices.ContainsFunc(strings.Split(m[1], ", "), n.absent) {
			own = append(own, p)
		}
	}
	return own
}

// fencedOnly reports whether all problems are fenced services.
func fencedOnly(problems []string) bool {
	for _, p := range problems {
		if !strings.Contains(p, forgotten) {
			return false
		}
	}
	return len(problems) > 0
}

// FencedServers lists the servers with fenced services. It is returned when all
// other servers are ready, or when too few others are left to wait for.
type FencedServers struct {
	Fenced []*FencedError
	Most   bool // of all servers
}

func (e *FencedServers) Error() string {
	texts := make([]string, len(e.Fenced))
	for i, f := range e.Fenced {
		texts[i] = f.Error()
	}
	return strings.Join(texts, "; ")
}
