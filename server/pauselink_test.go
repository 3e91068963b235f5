package server

import (
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

func TestPauseLink(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm+"links: [{name: spill, from: flights, to: loose, message_limit: 10}]\n")
	pause := func(n *node, link string, paused bool) error {
		_, err := n.admin.PauseLink(n.ctx(), &perdurepb.PauseLinkRequest{Link: link, Paused: paused})
		return err
	}
	if e := wantReason(t, pause(n, "spil", true), perdurepb.Reason_REASON_NO_SUCH_LINK); !strings.Contains(e.Message, `"spill"`) {
		t.Errorf("the error suggests no link: %s", e.Message)
	}
	if err := pause(n, "spill", true); err != nil {
		t.Fatal(err)
	}
}
