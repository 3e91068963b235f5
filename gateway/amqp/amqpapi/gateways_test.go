//go:build integration

package amqpapi

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
)

var listsOfGateways = []string{"/overview", "/connections", "/channels", "/consumers"}

// followers returns the servers that do not lead the cluster. Each gets a program that owns nothing in the topology.
func followers(tools []tool) (asked, other tool) {
	time.Sleep(10 * time.Second) // each gateway joins its groups
	for _, s := range must(tools[0].Connect().Admin().BriefStatus(tools[0].T.Context(), true)).Clusters[0].Services {
		tools = slices.DeleteFunc(tools, func(n tool) bool { return s.State == "leader" && n.Config.Name == s.Server })
	}
	for _, n := range tools {
		must(n.program().Channel())
	}
	tools[0].expect("GET /overview", "", 200, `"connections":2,"channels":2`)
	return tools[0], tools[1]
}

func TestMonitorsWorkWithoutOneServer(t *testing.T) {
	for name, lose := range map[string]func(tool){
		"killed": tool.Kill,
		"silent": func(n tool) { n.Network().Set(testnet.Around(n.Config.Name), testnet.Link{Silent: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			onServers(t, 3, func(t *testing.T, tools []tool) {
				n, lost := followers(tools)
				defer n.Network().Heal()
				n.fill("q", "1")
				lose(lost)
				time.Sleep(15 * time.Second)
				for _, path := range append(listsOfGateways, "/nodes", "/queues", "/exchanges", "/vhosts", "/health/checks/alarms") {
					began := time.Now()
					n.expect("GET "+path, "", 200)
					if took := time.Since(began); took > time.Second { // on the clock of the bubble
						t.Errorf("%s has waited %v", path, took)
					}
				}
				n.expect("GET /overview", "", 200, `"connections":1,"channels":1`, `"queue_totals":{"messages":1,`)
				n.expect("GET /nodes/"+nodeName(lost.Config.Name), "", 200, `"running":false`)
				n.expect("GET /channels/unknown", "", 404)
			})
		})
	}
}

func TestUnreachableServerKeepsItsConnections(t *testing.T) {
	onServers(t, 3, func(t *testing.T, tools []tool) {
		n, other := followers(tools)
		n.Network().Set(testnet.Between(n.Config.Name, other.Config.Name), testnet.Link{Cut: true})
		time.Sleep(30 * time.Second)
		for _, path := range append(listsOfGateways, "/channels/unknown") {
			n.expect("GET "+path, "", 503, "server "+other.Config.Name)
		}
		n.expect("GET /overview?columns=queue_totals", "", 200)
		n.Network().Heal()
		apitest.Eventually(t, "the overview has both connections", func() bool {
			_, answer := n.ask("GET /overview", "")
			return strings.Contains(answer, `"connections":2`)
		})
	})
}
