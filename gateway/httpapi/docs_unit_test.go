package httpapi

import (
	"flag"
	"slices"
	"testing"

	"github.com/perdure/perdure/internal/docpage"
)

var update = flag.Bool("update", false, "write the generated parts of the manual")

// routesByNeed has the permissions that the manual names for each route. The server checks most of them in the calls
// that a route makes, so the table of routes cannot know them. The tests of security compare them with a running server.
var routesByNeed = map[string][]string{
	"nothing": {
		"getSession", "logIn", "logOut", "getOpenAPI",
	},
	"`read-realm`": {
		"getStatus", "getHealth", "getStats", "getHistory", "getBackupSchedule", "listAllDurables", "listStores", "getStore", "listDurables",
		"getDurable", "listEndpoints", "listDeadLetterStores", "listLinks", "listSites", "listClients", "listGroups", "listLocks", "listAMQPQueues",
		"listAMQPExchanges", "listAMQPBindings", "listAMQPConsumers", "listAMQPConnections", "listAMQPChannels", "listAMQPNotices", "getRealm",
		"listRevisions", "getRevision", "validateRealm", "planRealm", "listUsers", "listEvents", "getLogLevels",
	},
	"`administer`": {
		"suspendCluster", "resumeCluster", "leadCluster", "verifyCluster", "saveCluster", "purgeStore", "purgeStoreMessages", "deleteDurable",
		"pauseDurable", "resumeDurable", "purgeDurable", "purgeMessages", "rewindDurable", "listDeadLetters", "redriveDeadLetters",
		"purgeDeadLetters", "deleteAMQPQueue", "listAMQPPolicies", "setAMQPPolicy", "deleteAMQPPolicy", "setAMQPQueueType", "exportAMQPDefinitions",
	},
	"`administer` on `'*'`, and `write-realm`": {
		"createBackup", "upgradeRealm",
	},
	"`administer` on `'*'`": {
		"listBackups", "pauseLink", "resumeLink", "disconnectClient", "setLogLevels", "getProfile",
	},
	"`create-durables`": {
		"changeDurable",
	},
	"`browse`": {
		"browse",
	},
	"`publish`": {
		"publish",
	},
	"`write-realm`": {
		"switchSite", "promoteSite", "releaseSite", "applyRealm", "removeServer",
	},
	"`browse`, and `read-realm`": {
		"browseAMQPQueue",
	},
	"`publish`, and `read-realm`": {
		"publishAMQP",
	},
	"`administer`, and `browse`": {
		"moveAMQPMessages",
	},
}

// needOf returns the key of routesByNeed that has a route.
func needOf(r route) string {
	for need, names := range routesByNeed {
		if slices.Contains(names, r.name) {
			return need
		}
	}
	return ""
}

func TestManualIsCurrent(t *testing.T) {
	rows := [][]string{{"route", "needs", "parameters and headers"}}
	for _, route := range routes {
		if _, known := permitted[needOf(route)]; !known && !route.open {
			t.Errorf("add %s to routesByNeed", route.name)
		}
		rows = append(rows, []string{"`" + route.pattern + "`", needOf(route), docpage.Names(route.params + " " + route.headers)})
	}
	if err := docpage.Check("../../docs/reference/routes.md", "admin", docpage.Table(rows...), *update); err != nil {
		t.Error(err)
	}
}
