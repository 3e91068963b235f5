//go:build integration

package integration

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/history"
)

// Every server has the history of the realm. It outlives the leader, and a server that restarts gets it back.
func TestHistoryOutlivesItsServers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testHistoryOutlivesItsServers)
}

func testHistoryOutlivesItsServers(t *testing.T) {
	network := server.Network{API: func(*server.Gateway) http.Handler { return http.NotFoundHandler() }}
	network.Tests.Step = 250 * time.Millisecond
	nodes := threeOn(t, network)
	nodes[0].apply(threeRealm)
	for _, n := range nodes {
		n.until("it is ready", func() bool { return len(n.Report.Unready()) == 0 })
	}
	first := leader(t, nodes)
	first.mustPublisher("flights").stored(1, 1, bodies("a", "b"))
	// await waits for a point from since on that shows the backlog of the store.
	await := func(n *node, since time.Time) {
		n.until("the history shows the backlog", func() bool {
			points, err := n.Gateway.(*server.Gateway).History("flights", "", since)
			return err == nil && slices.ContainsFunc(points, func(p history.Point) bool { return p.Values != nil && p.Values.Pending >= 2 })
		})
	}
	for _, n := range nodes {
		await(n, time.Time{})
	}

	first.stop()
	stopped := time.Now()
	for _, n := range nodes {
		if n != first {
			await(n, stopped)
		}
	}
	again := openOn(t, network, first.config)
	again.until("it has samples from before its start", func() bool {
		return len(again.Charts.Points(history.Subject{}, time.Time{})) > len(again.Charts.Points(history.Subject{}, stopped))
	})
}
