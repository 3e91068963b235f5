//go:build integration

package integration

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

// A server reports the address at which it listens, also before the realm has recorded it.
func TestStatusHasPresentAddress(t *testing.T) { testnet.Bubble(t, testStatusHasPresentAddress) }

func testStatusHasPresentAddress(t *testing.T) {
	nodes := three(t)
	n := nodes[0]
	n.until("the server is registered", func() bool {
		v := n.Realm.View()
		if v == nil {
			return false
		}
		own, _ := v.Server("s1")
		return own.Client != ""
	})
	for _, n := range nodes {
		n.stop()
	}
	n = open(t, n.config) // with another port, and without a majority that could record it
	n.until("the status has the new address", func() bool {
		status, err := n.Report.Status(n.ctx(), &perdurepb.StatusRequest{})
		return err == nil && len(status.Servers) > 0 && status.Servers[0].Client == n.ClientAddr()
	})
}
