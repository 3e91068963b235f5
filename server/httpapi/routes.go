package httpapi

import (
	"context"
	"strings"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

// route is one method on one path.
type route struct {
	pattern string // as in http.ServeMux, without prefix
	serve   func(context.Context, *call) (any, error)
	params  string // their names; a ! follows each required one

	open bool // it needs no login
	long bool // it has no time limit, and can report progress
	// needs are the permissions for work that the route does itself. The server checks those of its calls.
	needs []realm.Permission
}

// names returns the names of all parameters.
func (r *route) names() []string {
	names := strings.Fields(strings.ReplaceAll(r.params, "!", ""))
	if !r.open {
		names = append(names, "timeout")
	}
	return names
}

const (
	durablePath  = "/stores/{store}/durables/{durable}"
	letterFilter = "origin_store durable matcher "
)

var readRealm = []realm.Permission{realm.MayReadRealm}

// routes are all routes. A test compares them with docs/http-api.md.
var routes = []route{
	{pattern: "GET /session", serve: getSession, params: "endpoints", open: true},
	{pattern: "POST /session", serve: logIn, params: "user password token", open: true},
	{pattern: "DELETE /session", serve: logOut, open: true},

	{pattern: "GET /status", serve: getStatus, params: "durables brief"},
	{pattern: "GET /health", serve: getHealth},
	{pattern: "GET /stats", serve: getStats, params: "store durables sum"},
	{pattern: "GET /history", serve: getHistory, params: "store durable since", needs: readRealm},

	{pattern: "POST /clusters/{cluster}/suspend", serve: suspendCluster, long: true},
	{pattern: "POST /clusters/{cluster}/resume", serve: resumeCluster},
	{pattern: "POST /clusters/{cluster}/lead", serve: leadCluster, params: "service!"},
	{pattern: "POST /clusters/{cluster}/save", serve: saveCluster, params: "online service stores", long: true},
	{pattern: "POST /backups", serve: createBackup, params: "name", long: true, needs: []realm.Permission{realm.MayAdminister, realm.MayWriteRealm}},
	{pattern: "GET /backups", serve: listBackups, needs: []realm.Permission{realm.MayAdminister}},

	{pattern: "GET /durables", serve: listAllDurables, params: "search sort offset limit"},
	{pattern: "GET /stores", serve: listStores, params: "search endpoint rates sort offset limit"},
	{pattern: "GET /stores/{store}", serve: getStore},
	{pattern: "POST /stores/{store}/purge", serve: purgeStore, params: "until_id"},
	{pattern: "GET /stores/{store}/durables", serve: listDurables, params: "prefix search sort offset limit"},
	{pattern: "GET " + durablePath, serve: getDurable},
	{pattern: "DELETE " + durablePath, serve: deleteDurable},
	{pattern: "POST " + durablePath + "/pause", serve: pauseDurable},
	{pattern: "POST " + durablePath + "/resume", serve: resumeDurable},
	{pattern: "POST " + durablePath + "/purge", serve: purgeDurable, params: "until_id"},
	{pattern: "POST " + durablePath + "/messages/purge", serve: purgeMessages, params: "ids! lineage dry_run"},
	{pattern: "POST " + durablePath + "/rewind", serve: rewindDurable, params: "from_id from_time"},

	{pattern: "GET /endpoints/{endpoint}/messages", serve: browse, params: httpjson.BrowseParams},
	{pattern: "POST /endpoints/{endpoint}/messages", serve: publish, params: "messages!"},

	{pattern: "GET /dead-letters", serve: listLetterStores, needs: readRealm},
	{pattern: "GET /stores/{store}/dead-letters", serve: listLetters, params: letterFilter + "from_id limit max_body fields"},
	{pattern: "POST /stores/{store}/dead-letters/redrive", serve: redriveLetters, params: letterFilter + "ids until_id dry_run endpoint", long: true},
	{pattern: "POST /stores/{store}/dead-letters/purge", serve: purgeLetters, params: letterFilter + "ids until_id dry_run", long: true},

	{pattern: "GET /clients", serve: listClients, params: "offset limit"},
	{pattern: "POST /clients/{client}/disconnect", serve: disconnectClient, params: "keep_out"},
	{pattern: "GET /groups", serve: listGroups, params: "offset limit", needs: readRealm},
	{pattern: "GET /locks", serve: listLocks, params: "offset limit", needs: readRealm},

	{pattern: "GET /realm", serve: getRealm},
	{pattern: "GET /realm/revisions", serve: listRevisions, params: "limit"},
	{pattern: "GET /realm/revisions/{revision}", serve: getRealm},
	{pattern: "POST /realm/validate", serve: validateRealm, params: "document! file", needs: readRealm},
	{pattern: "POST /realm/plan", serve: planRealm, params: "document! file", needs: readRealm},
	{pattern: "POST /realm/apply", serve: applyRealm, params: "document! file expected_revision allow_delete allow_open owner ignore_lock", needs: readRealm},
	{pattern: "POST /realm/upgrade", serve: upgradeRealm, needs: []realm.Permission{realm.MayAdminister, realm.MayWriteRealm}},

	{pattern: "DELETE /servers/{server}", serve: removeServer, params: "owner ignore_lock"},

	{pattern: "GET /events", serve: listEvents, params: "after since limit severity kinds server cluster"},
	{pattern: "GET /log-levels", serve: getLogLevels, params: "server"},
	{pattern: "POST /log-levels", serve: setLogLevels, params: "levels for reset server"},
}
