//go:build integration

package integration

import (
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

func TestPauseLink(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPauseLink)
}

func testPauseLink(t *testing.T) {
	n := start(t, testRealm+"links: [{name: spill, from: flights, to: loose, message_limit: 10}]\n")
	pause := func(n *node, link string, paused bool) error {
		_, err := n.admin.PauseLink(n.ctx(), &perdurepb.PauseLinkRequest{Link: link, Paused: paused})
		return err
	}
	await := func(n *node, state string) {
		n.until("the pair is "+state, func() bool {
			r, err := n.admin.Status(n.ctx(), &perdurepb.StatusRequest{LinksOnly: true})
			return err == nil && len(r.Clusters) == 0 && len(r.Links) == 1 && r.Links[0].Term > 0 && r.Links[0].State == state
		})
	}
	if e := wantReason(t, pause(n, "spil", true), perdurepb.Reason_REASON_NO_SUCH_LINK); !strings.Contains(e.Message, `"spill"`) {
		t.Errorf("the error suggests no link: %s", e.Message)
	}
	if err := pause(n, "spill", true); err != nil {
		t.Fatal(err)
	}
	// The pause outlives a restart.
	n.stop()
	n = open(t, n.config)
	await(n, "paused")
	n.until("the link is resumed", func() bool { return pause(n, "spill", false) == nil })
	await(n, "running")
}
