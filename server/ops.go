package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// opsHandler serves operators. /livez answers as long as the process works. /readyz
// reports whether the server does everything that the realm requires of it, and if not,
// why.
func (s *Server) opsHandler() *http.ServeMux {
	mux := http.NewServeMux()
	for pattern, serve := range routes {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { serve(s, w, r) })
	}
	return mux
}

// routes are open to everyone who reaches the listener.
var routes = map[string]func(*Server, http.ResponseWriter, *http.Request){
	"GET /livez":  func(_ *Server, w http.ResponseWriter, _ *http.Request) { reply(w, nil) },
	"GET /readyz": func(s *Server, w http.ResponseWriter, _ *http.Request) { reply(w, s.unready()) },
}

func reply(w http.ResponseWriter, problems []string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if len(problems) == 0 {
		_, _ = fmt.Fprintln(w, "ok") // the operator's client may have disconnected
		return
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = fmt.Fprintln(w, strings.Join(problems, "\n"))
}

// Ready reports whether the server does everything that the realm requires of it. Suspended
// clusters do not count.
func (s *Server) Ready() bool {
	problems, _ := s.problems()
	return len(problems) == 0
}

// unready lists the reasons why this server is not ready. It is empty if the server is
// ready.
func (s *Server) unready() []string { return slices.Concat(s.problems()) }

// problems lists the reasons why this server is not ready, and its suspended clusters.
func (s *Server) problems() (problems, suspensions []string) {
	if s.stopping() {
		return []string{"the server is stopping"}, nil
	}
	if expired, _ := s.tls.expiring(time.Now()); len(expired) > 0 {
		return expired, nil
	}
	if why := s.realm.unreadyRealm(); why != "" {
		return []string{"realm: " + why}, nil
	}
	v := s.realm.view()
	for i := range v.Clusters {
		c := &v.Clusters[i]
		suspended := false
		for _, svc := range c.Present() {
			if svc.ServerName == s.config.Name {
				h := s.find(c.ID, svc.ReplicaID)
				if why := unreadyService(h); why != "" {
					problems = append(problems, fmt.Sprintf("service %s of cluster %s: %s", svc.Name, c.Name, why))
				}
				suspended = suspended || h != nil && h.suspended.Load()
			}
		}
		if suspended {
			why := suspendedText(c.Name)
			if failed := s.startLoads.Why(c); failed != "" {
				why = "cluster " + c.Name + " is suspended: " + failed
			}
			suspensions = append(suspensions, why)
		}
	}
	return problems, suspensions
}

// unreadyService returns why a service is not ready, or "" if it is.
func unreadyService(h *hosted) string {
	switch {
	case h == nil:
		return "is about to start"
	case h.lost():
		return h.needs() + ": " + h.err.Error()
	case h.err != nil:
		return h.err.Error()
	case h.group == nil:
		return "does not run yet; " + h.waiting
	case !h.running():
		return h.group.Err().Error()
	}
	if leader, _ := h.group.Leader(); leader == 0 {
		return "no leader"
	}
	switch voters := h.group.Voters(); {
	case h.reader.Load() && !h.joined():
		return "copies the data of its cluster"
	case h.reader.Load():
	case !slices.Contains(voters, h.id):
		return "catches up, and has no vote yet"
	case !h.settled.Load() && h.id != h.replica:
		return "has its vote back, and the others learn that now"
	}
	return ""
}
