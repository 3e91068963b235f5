package server

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/fault"
)

// hasEvent reports whether a server has an event of a kind whose text contains part.
func (s *Server) hasEvent(k eventlog.Kind, part string) bool {
	return slices.ContainsFunc(s.events.Read(0, time.Time{}).Events, func(e eventlog.Event) bool { return e.Kind == k && strings.Contains(e.Text, part) })
}

func TestEventsAndDiagnosisOfASecuredServer(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	n := securedServer(t, a) // its certificate is valid for a day
	n.use(a.client(a.issue("administer", time.Now())))
	n.until("the certificate is reported", func() bool { return n.hasEvent(eventlog.CertExpiring, n.config.TLSCert) })
	r, err := n.admin.Diagnose(n.ctx(), &perdurepb.DiagnoseRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Certificates) == 0 || time.Until(time.Unix(r.Certificates[0].Expires, 0)) > 24*time.Hour || len(r.Fsyncs) == 0 || r.DiskProblem != "" {
		t.Errorf("diagnosis: %v", r)
	}
	for _, m := range []*perdurepb.SetLogLevelsRequest{{}, {Levels: "raft"}, {Levels: "debug", Revert: true}, {Levels: "debug", ForMs: 1 << 63}} {
		_, err := n.admin.SetLogLevels(n.ctx(), m)
		wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
	}
	if _, err := n.admin.SetLogLevels(n.ctx(), &perdurepb.SetLogLevelsRequest{Levels: "clients=debug"}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.admin.Diagnose(n.ctx(), &perdurepb.DiagnoseRequest{}); err != nil || !strings.Contains(n.log.String(), "method=Diagnose") {
		t.Errorf("the call is not logged (%v):\n%s", err, n.log.String())
	}
	if !n.hasEvent(eventlog.LogLevel, "clients=debug (user administer)") {
		t.Error("no event names the user who changed the level")
	}
}

func TestLimitsBecomeEventsAtAnyLogLevel(t *testing.T) {
	s := Server{events: new(eventlog.Ring)}
	var log bytes.Buffer
	limited := s.limitLog(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError})))
	for range 3 {
		limited.Warn("too many connections")
		s.noteEnd(t.Context(), fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "too many streams"))
		s.noteEnd(t.Context(), fault.Newf(perdurepb.Reason_REASON_CLIENT_TIMEOUT, "silent"))
		s.noteEnd(t.Context(), fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "usual"))
	}
	for _, full := range [][2]bool{{false, false}, {false, true}, {true, true}, {true, false}} {
		s.noteRoom(full[0], full[1])
	}
	var kinds []string
	for _, e := range s.events.Read(0, time.Time{}).Events {
		kinds = append(kinds, e.Kind.Name)
	}
	if want := []string{"limit-reached", "limit-reached", "client-dropped", "disk-full", "disk-ok"}; !slices.Equal(kinds, want) || log.Len() > 0 {
		t.Errorf("events %v, want %v; log: %s", kinds, want, &log)
	}
}
