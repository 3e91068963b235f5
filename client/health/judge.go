package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/usertext"
)

// Report is the health of clusters. It is the output of perdure cluster health -o json.
type Report struct {
	Healthy  bool      `json:"healthy"`
	Clusters []Cluster `json:"clusters"`
}

// Cluster says whether a cluster needs attention.
type Cluster struct {
	Name     string    `json:"name"`
	Healthy  bool      `json:"healthy"`
	Leader   string    `json:"leader"`               // a server; empty if there is none
	Services int       `json:"services"`             // of the cluster, without read replicas
	Voting   int       `json:"voting"`               // services that run and have a vote
	UpToDate int       `json:"up_to_date"`           // of these
	Missing  int       `json:"missing_for_majority"` // services that must return before the cluster works
	Problems []Problem `json:"problems"`

	lags bool // a running service is not up to date, which a second look may not confirm
}

// Problem is something that needs attention.
type Problem struct {
	Service    string   `json:"service,omitempty"` // empty if it concerns the whole cluster
	Server     string   `json:"server,omitempty"`
	What       string   `json:"what"`
	Do         string   `json:"do,omitempty"`
	LagEntries uint64   `json:"lag_entries,omitempty"`
	WaitsFor   []string `json:"waits_for,omitempty"`
}

// String returns the problem and its remedy in one line.
func (p Problem) String() string {
	text := p.What
	if p.Service != "" {
		text = "service " + usertext.Cell(p.Service) + " on server " + usertext.Cell(p.Server) + " " + text
	}
	if p.Do != "" {
		text += "; " + p.Do
	}
	return text
}

// String summarises the cluster in one line, without its name and its problems.
func (h *Cluster) String() string {
	state := "healthy"
	if !h.Healthy {
		state = "needs attention"
	}
	if h.Leader == "" {
		return fmt.Sprintf("%s, no leader, %d of %s run", state, h.Voting, usertext.Count(h.Services, "service"))
	}
	text := fmt.Sprintf("%s, led by %s, %d of %s vote", state, usertext.Cell(h.Leader), h.Voting, usertext.Count(h.Services, "service"))
	if h.UpToDate == h.Voting {
		return text + " and are up to date"
	}
	return fmt.Sprintf("%s, %d are up to date", text, h.UpToDate)
}

// committed has the last entry that each cluster had committed at an earlier look.
type committed map[string]uint64

// commitsOf returns what the clusters have committed.
func commitsOf(s *client.Status) committed {
	all := committed{}
	for _, c := range s.Clusters {
		for _, svc := range c.Services {
			all[c.Name] = max(all[c.Name], svc.Commit)
		}
	}
	return all
}

// healthOf examines a cluster. A service is up to date if it has applied everything that
// was committed at an earlier look: under load, there is always something on its way.
func healthOf(s *client.Status, c *client.ClusterStatus, before committed) Cluster {
	h := Cluster{Name: c.Name, Services: len(c.Voters()), Problems: []Problem{}}
	if !isDown(s, c.Leader) {
		h.Leader = c.Leader
	}
	if c.Suspended {
		h.Problems = append(h.Problems, Problem{What: "the cluster is suspended", Do: "perdure cluster resume " + usertext.ShellQuote(c.Name) + " ends that"})
	}
	fenced := 0
	for i := range c.Services {
		svc := &c.Services[i]
		p := serviceProblem(s, svc, h.Leader != "")
		if svc.State == "fenced" && !svc.Reader {
			fenced++
		}
		if svc.Running() {
			upToDate := svc.Applied >= before[c.Name]
			h.lags = h.lags || !upToDate
			if !svc.Reader {
				h.Voting++
				if upToDate {
					h.UpToDate++
				}
			}
			if !upToDate && p == nil {
				p = &Problem{What: "is " + entries(max(1, svc.LagEntries)) + " behind", LagEntries: max(1, svc.LagEntries)}
			}
		}
		if p != nil {
			p.Service, p.Server = svc.Name, svc.Server
			h.Problems = append(h.Problems, *p)
		}
	}
	h.Missing = max(0, h.Services/2+1-h.Voting)
	if p := wayOut(s, c); p != nil {
		h.Problems = slices.Insert(h.Problems, 0, *p)
	} else if h.Leader == "" {
		down := slices.ContainsFunc(c.Services, func(svc client.ServiceStatus) bool { return isDown(s, svc.Server) })
		h.Problems = slices.Insert(h.Problems, 0, withoutLeader(&h, fenced, down))
	}
	if p := standbyProblem(c.Sites); p != nil {
		h.Problems = append(h.Problems, *p)
	}
	for _, text := range c.Problems {
		h.Problems = append(h.Problems, Problem{What: text})
	}
	h.Healthy = len(h.Problems) == 0
	return h
}

// withoutLeader says why a cluster has no leader, and what to do. down says that a server of the
// cluster does not answer.
func withoutLeader(h *Cluster, fenced int, down bool) Problem {
	const unavailable = "the cluster is not available"
	switch {
	case h.Missing == 0:
		return Problem{What: "the cluster has no leader, although a majority runs", Do: "wait a moment; if this lasts, see the logs of its servers"}
	case h.Services-fenced < h.Services/2+1:
		return Problem{
			What: fmt.Sprintf("%s: %d of its services may have forgotten something, so no majority can return", unavailable, fenced),
			Do:   "see whether a disk is not mounted; if the data is gone for good, perdure cluster force-quorum " + usertext.ShellQuote(h.Name) + " continues with the data that is left, or empty without any",
		}
	}
	p := Problem{What: fmt.Sprintf("%s: %s must run before it has a majority", unavailable, usertext.Count(h.Missing, "more service"))}
	if down {
		p.Do = "start the servers that do not run"
	}
	return p
}

// serviceProblem returns what is wrong with a service, or nil. It does not judge whether a
// running service is up to date.
func serviceProblem(s *client.Status, svc *client.ServiceStatus, led bool) *Problem {
	at := slices.IndexFunc(s.Servers, func(server client.ServerStatus) bool { return server.Name == svc.Server })
	returning := cmp.Or(svc.Returning, &client.Returning{})
	missing := strings.Join(returning.WaitsFor, ", ")
	switch {
	case at < 0:
		return &Problem{What: "does not run: the realm knows no such server", Do: "start that server, or correct its name in the realm definition"}
	case !s.Servers[at].Up:
		return &Problem{What: "does not run, or cannot be reached", Do: "start server " + usertext.Cell(svc.Server), LagEntries: svc.LagEntries}
	case svc.State == "fenced" && missing != "":
		return &Problem{What: "may have forgotten something, and takes no part", Do: "it returns when these servers answer and are upgraded: " + missing, WaitsFor: returning.WaitsFor}
	case svc.State == "fenced" && led:
		return &Problem{What: "may have forgotten something, and asks for a new replica"}
	case svc.State == "fenced":
		return &Problem{What: "may have forgotten something, and takes no part"}
	case svc.State == "outdated":
		return &Problem{What: "has missed the newest promotion", Do: "repair the network between the sites"}
	case svc.State == "rejoining" && svc.Reader && !led:
		return &Problem{What: "has no whole copy, and no leader that could give it one", WaitsFor: returning.WaitsFor}
	case svc.State == "rejoining" && svc.Reader:
		return &Problem{What: "copies the data of the cluster: " + ToCome(svc.LagEntries, returning.ArrivedBytes), LagEntries: svc.LagEntries, WaitsFor: returning.WaitsFor}
	case svc.State == "rejoining":
		p := &Problem{What: "gets a new replica, and has no vote yet: no leader knows what it lacks", LagEntries: svc.LagEntries, WaitsFor: returning.WaitsFor}
		if led || svc.LagEntries > 0 {
			p.What = "gets a new replica, and has no vote yet: " + ToCome(svc.LagEntries, returning.ArrivedBytes)
		}
		if missing != "" {
			p.Do = "it waits for these servers: " + missing
		}
		return p
	case svc.State == "candidate" && led:
		return &Problem{What: "does not hear the leader", Do: "see whether the servers reach each other at their peer addresses", LagEntries: svc.LagEntries}
	case !svc.Running():
		p := &Problem{What: "does not run"}
		if svc.Detail != "" {
			p.What += ": " + svc.Detail
		}
		return p
	}
	return nil
}

// ToCome says how much a rejoining service still has to get. lacks counts entries, and arrived the bytes
// of a snapshot. A snapshot brings all entries at once, so only its bytes show that it proceeds.
// Without a leader, a lack of 0 proves nothing.
func ToCome(lacks, arrived uint64) string {
	switch {
	case lacks == 0:
		return "it has all entries"
	case arrived > 0:
		return entries(lacks) + " are still to come in a snapshot, of which " + usertext.Bytes(arrived) + " have arrived"
	}
	return entries(lacks) + " are still to come"
}

func entries(n uint64) string {
	if n == 1 {
		return "1 entry"
	}
	return usertext.Grouped(n) + " entries"
}

// CoreProblem says that a core server does not help to keep the realm definition. why is the Problem of
// its [client.ServerStatus].
func CoreProblem(server, why string) string {
	return "server " + usertext.Cell(server) + " takes no part in keeping the realm definition: " + strings.ReplaceAll(why, " cluster: ", " ")
}

// needed reports whether the realm needs a server: as a core server, or for a service. After
// perdure server drain, an operator may stop the others for good.
func needed(s *client.Status, server *client.ServerStatus) bool {
	return server.Core || slices.ContainsFunc(s.Clusters, func(c client.ClusterStatus) bool {
		return slices.ContainsFunc(c.Services, func(svc client.ServiceStatus) bool { return svc.Server == server.Name })
	})
}

// attention lists everything in a status that needs attention.
func attention(s *client.Status, before committed) []string {
	var list []string
	for _, text := range s.Problems {
		list = append(list, usertext.Shown(text))
	}
	for _, server := range s.Servers {
		if !server.Up && needed(s, &server) {
			list = append(list, "server "+usertext.Cell(server.Name)+" does not answer")
		}
		if server.Up && server.Problem != "" {
			list = append(list, CoreProblem(server.Name, server.Problem))
		}
	}
	for i := range s.Clusters {
		h := healthOf(s, &s.Clusters[i], before)
		for _, p := range h.Problems {
			list = append(list, "cluster "+usertext.Cell(h.Name)+": "+p.String())
		}
		list = append(list, stuckKeys(&s.Clusters[i])...)
	}
	return list
}

// stuckKeys names the stuck keys of a cluster. The cluster is healthy all the same, so they do not hold up
// its maintenance.
func stuckKeys(c *client.ClusterStatus) (list []string) {
	for _, st := range c.Stores {
		for _, d := range st.Durables {
			if text := d.StuckKeys.String(); text != "" {
				list = append(list, fmt.Sprintf("durable %s of store %s: %s", usertext.Cell(d.Name), usertext.Cell(st.Name), usertext.Shown(text)))
			}
		}
	}
	return list
}

// Judge judges all clusters of one status, in their order, and asks no server. One status cannot show
// that a service is behind, so Judge takes every running service for up to date.
func Judge(s *client.Status) *Report { return judge(s, nil, nil) }

// judge examines the named clusters of a status, or all.
func judge(s *client.Status, before committed, names []string) *Report {
	r := &Report{Healthy: true, Clusters: []Cluster{}}
	for i, c := range s.Clusters {
		if len(names) == 0 || slices.Contains(names, c.Name) || slices.Contains(names, c.PartOf) {
			h := healthOf(s, &s.Clusters[i], before)
			r.Clusters = append(r.Clusters, h)
			r.Healthy = r.Healthy && h.Healthy
		}
	}
	return r
}

// isDown reports whether the realm has a server of this name that does not answer.
func isDown(s *client.Status, name string) bool {
	return slices.ContainsFunc(s.Servers, func(server client.ServerStatus) bool { return server.Name == name && !server.Up })
}

// lags reports whether a service was behind, which a second look may not confirm.
func (r *Report) lags() bool {
	return slices.ContainsFunc(r.Clusters, func(h Cluster) bool { return h.lags })
}
