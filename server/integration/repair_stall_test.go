//go:build integration

package integration

import (
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// The status reports a change of services that waits for a server, and no longer when the change
// has ended.
func TestStatusReportsAStall(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStatusReportsAStall)
}

func testStatusReportsAStall(t *testing.T) {
	core, s2 := coreAndAuxiliary(t)
	core.apply(testRealm)
	s2.stop()
	core.define(replace(t, testRealm, "server: s1", "server: s2"))
	stalls := func() bool {
		for _, h := range core.Services.All() {
			for _, text := range h.Stall.Problems(time.Now().Add(hosted.StallTimeout), "it") {
				h.Stall.Note(time.Time{}, "long ago", text)
			}
		}
		status, err := core.admin.Status(core.ctx(), &perdurepb.StatusRequest{})
		return err != nil || slices.ContainsFunc(status.GetClusters()[0].GetProblems(), func(text string) bool {
			return strings.Contains(text, "has made no progress") && strings.Contains(text, "service main-1 on server s2 has no replica yet")
		})
	}
	core.until("the status reports the stall", stalls)
	open(t, s2.config)
	core.until("the change ends", func() bool { return core.Realm.View().Clusters[0].Resizing == 0 && !stalls() })
}
