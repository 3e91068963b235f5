//go:build integration

package integration

import (
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/testnet"
)

// hasEvent reports whether a server has an event of a kind whose text contains part.
func (n *node) hasEvent(k eventlog.Kind, part string) bool {
	return slices.ContainsFunc(n.Process.Events.Read(0, time.Time{}).Events, func(e eventlog.Event) bool { return e.Kind == k && strings.Contains(e.Text, part) })
}

func TestEventsAndDiagnosisOfASecuredServer(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEventsAndDiagnosisOfASecuredServer)
}

func testEventsAndDiagnosisOfASecuredServer(t *testing.T) {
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
