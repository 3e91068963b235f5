//go:build integration

package integration

import (
	"testing"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// A server has seen a resize, but not the definition that has undone it. Its next view has no resize.
func TestReplicaForgetsAnUndoneResize(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReplicaForgetsAnUndoneResize)
}

func testReplicaForgetsAnUndoneResize(t *testing.T) {
	n := switchRealm(t, 1, "async")[0]
	v, h := n.Realm.View(), n.Services.All()[0]
	c := v.ClusterByID(h.Cluster)
	h.Group.SetMembers(hosted.Members(c), v.Revision, append(catalog.Seats(c.Services), 98, 99), catalog.Seats(c.Readers)...)
	h.Resizing.Store(v.Revision)
	n.until("the replica wants the seats that its group has", func() bool { return h.Group.Fits(n.ctx()) })
}
