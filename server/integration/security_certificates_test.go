//go:build integration

package integration

import (
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

// A server says before and after its certificate expires that it needs a new one.
func TestExpiringCertificates(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testExpiringCertificates)
}

func testExpiringCertificates(t *testing.T) {
	n := securedServer(t, newAuthority(t)) // its certificate is valid for a day
	expired, soon := n.TLS.Expiring(time.Now())
	if len(expired) != 0 || len(soon) != 1 {
		t.Errorf("expired: %v, soon: %v", expired, soon)
	}
	expired, soon = n.TLS.Expiring(time.Now().Add(24 * time.Hour))
	if len(expired) != 1 || len(soon) != 0 || !strings.Contains(expired[0], n.config.TLSCert) {
		t.Errorf("expired: %v, soon: %v", expired, soon)
	}
}

// Nobody can take the permission to change the realm from himself by mistake.
func TestOwnPermissionStays(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOwnPermissionStays)
}

func testOwnPermissionStays(t *testing.T) {
	n := securedServer(t, newAuthority(t))
	_, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(strings.Replace(secured(), "{name: root,", "{name: Root,", 1))})
	if e := wantReason(t, err, perdurepb.Reason_REASON_REALM_INVALID); !strings.Contains(e.Problems[0].Message, `you are user "root"`) {
		t.Errorf("%v", e.Problems)
	}
	for user, want := range map[string]string{"root": "", "Root": "root"} {
		document := replace(t, secured(), "{name: root,", "{name: "+user+",")
		if plan := must(n.admin.PlanRealm(n.ctx(), &perdurepb.PlanRealmRequest{Document: []byte(document)})); plan.LockedOut != want {
			t.Errorf("a definition with the user %s locks out %q, want %q", user, plan.LockedOut, want)
		}
	}
}
