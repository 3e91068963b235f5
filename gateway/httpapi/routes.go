package httpapi

import (
	"context"
	"reflect"
	"slices"
	"strings"

	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

// route is one method on one path.
type route struct {
	pattern string // as in http.ServeMux, without prefix
	name    string // in OpenAPI; it never changes
	serve   handler
	params  string // their names; a ! follows each required one
	headers string // those that the handler reads

	open bool // it needs no login
	long bool // it has no time limit, and can report progress
	// needs are the permissions for work that the route does itself. The server checks those of its calls.
	needs []realm.Permission
}

// handler serves a route, and knows the type of its answer.
type handler struct {
	run    func(context.Context, *call) (any, error)
	answer reflect.Type // nil for a profile
}

// typed takes the type of the answer from the function, so that the two cannot differ.
func typed[T any](serve func(context.Context, *call) (T, error)) handler {
	return handler{func(ctx context.Context, c *call) (any, error) { return serve(ctx, c) }, reflect.TypeFor[T]()}
}

// fullPattern returns the pattern with prefix.
func (r *route) fullPattern() string { return strings.Replace(r.pattern, " ", " "+prefix, 1) }

// names returns the names of all parameters.
func (r *route) names() []string {
	names := strings.Fields(strings.ReplaceAll(r.params, "!", ""))
	if !r.open {
		names = append(names, "timeout")
	}
	return names
}

// takesDefinition reports whether the body may be a realm definition.
func (r *route) takesDefinition() bool { return slices.Contains(r.names(), "document") }

const (
	durablePath  = "/stores/{store}/durables/{durable}"
	letterFilter = "origin_store durable reason matcher "
)

var readRealm = []realm.Permission{realm.MayReadRealm}

// routes are all routes. The OpenAPI document and docs/reference/routes.md come from them.
var routes = []route{
	{pattern: "GET /session", name: "getSession", serve: typed(getSession), params: "endpoints", open: true},
	{pattern: "POST /session", name: "logIn", serve: typed(logIn), params: "user password token", open: true},
	{pattern: "DELETE /session", name: "logOut", serve: typed(logOut), open: true},
	{pattern: "GET /openapi.json", name: "getOpenAPI", serve: typed(getOpenAPI), open: true},

	{pattern: "GET /status", name: "getStatus", serve: typed(getStatus), params: "durables brief"},
	{pattern: "GET /health", name: "getHealth", serve: handler{getHealth, reflect.TypeFor[health.Examination]()}},
	{pattern: "GET /stats", name: "getStats", serve: typed(getStats), params: "store durables sum"},
	{pattern: "GET /history", name: "getHistory", serve: typed(getHistory), params: "store durable since", needs: readRealm},

	{pattern: "POST /clusters/{cluster}/suspend", name: "suspendCluster", serve: typed(suspendCluster), long: true},
	{pattern: "POST /clusters/{cluster}/resume", name: "resumeCluster", serve: typed(resumeCluster)},
	{pattern: "POST /clusters/{cluster}/lead", name: "leadCluster", serve: typed(leadCluster), params: "service!"},
	{pattern: "POST /clusters/{cluster}/verify", name: "verifyCluster", serve: typed(verifyCluster), long: true},
	{pattern: "POST /clusters/{cluster}/save", name: "saveCluster", serve: typed(saveCluster), params: "online service stores", long: true},
	{pattern: "POST /backups", name: "createBackup", serve: typed(createBackup), params: "name", long: true, needs: []realm.Permission{realm.MayAdminister, realm.MayWriteRealm}},
	{pattern: "GET /backups", name: "listBackups", serve: typed(listBackups), needs: []realm.Permission{realm.MayAdminister}},
	{pattern: "GET /backups/schedule", name: "getBackupSchedule", serve: typed(getBackupSchedule), needs: []realm.Permission{realm.MayReadRealm}},

	{pattern: "GET /durables", name: "listAllDurables", serve: typed(listAllDurables), params: "search rates inner sort offset limit"},
	{pattern: "GET /stores", name: "listStores", serve: typed(listStores), params: "search endpoint rates inner sort offset limit"},
	{pattern: "GET /stores/{store}", name: "getStore", serve: typed(getStore)},
	{pattern: "POST /stores/{store}/purge", name: "purgeStore", serve: typed(purgeStore), params: "until_id"},
	{pattern: "POST /stores/{store}/messages/purge", name: "purgeStoreMessages", serve: typed(purgeStoreMessages), params: "ids! lineage dry_run"},
	{pattern: "GET /stores/{store}/durables", name: "listDurables", serve: typed(listDurables), params: "prefix search inner sort offset limit"},
	{pattern: "GET " + durablePath, name: "getDurable", serve: typed(getDurable)},
	{pattern: "DELETE " + durablePath, name: "deleteDurable", serve: typed(deleteDurable)},
	{pattern: "POST " + durablePath + "/pause", name: "pauseDurable", serve: typed(pauseDurable)},
	{pattern: "POST " + durablePath + "/resume", name: "resumeDurable", serve: typed(resumeDurable)},
	{pattern: "POST " + durablePath + "/purge", name: "purgeDurable", serve: typed(purgeDurable), params: "until_id"},
	{pattern: "POST " + durablePath + "/messages/purge", name: "purgeMessages", serve: typed(purgeMessages), params: "ids! lineage dry_run"},
	{pattern: "POST " + durablePath + "/rewind", name: "rewindDurable", serve: typed(rewindDurable), params: "from_id from_time earliest"},

	{pattern: "GET /endpoints", name: "listEndpoints", serve: typed(listEndpoints), params: "search inner sort offset limit"},
	{pattern: "POST /endpoints/{endpoint}/durables/{durable}/change", name: "changeDurable", serve: typed(changeDurable), params: "matcher rules allow_delete"},
	{pattern: "GET /endpoints/{endpoint}/messages", name: "browse", serve: typed(browse), params: httpjson.BrowseParams},
	{pattern: "POST /endpoints/{endpoint}/messages", name: "publish", serve: typed(publish), params: "messages!", headers: "Idempotency-Key"},

	{pattern: "GET /dead-letters", name: "listDeadLetterStores", serve: typed(listLetterStores), needs: readRealm},
	{pattern: "GET /stores/{store}/dead-letters", name: "listDeadLetters", serve: typed(listLetters), params: letterFilter + "from_id limit max_body fields"},
	{pattern: "POST /stores/{store}/dead-letters/redrive", name: "redriveDeadLetters", serve: typed(redriveLetters), params: letterFilter + "ids until_id dry_run endpoint", long: true},
	{pattern: "POST /stores/{store}/dead-letters/purge", name: "purgeDeadLetters", serve: typed(purgeLetters), params: letterFilter + "ids until_id dry_run", long: true},

	{pattern: "GET /links", name: "listLinks", serve: typed(listLinks), params: "search sort offset limit"},
	{pattern: "POST /links/{link}/pause", name: "pauseLink", serve: typed(pauseLink)},
	{pattern: "POST /links/{link}/resume", name: "resumeLink", serve: typed(resumeLink)},

	{pattern: "GET /sites", name: "listSites", serve: typed(listSites)},
	{pattern: "POST /sites/{site}/switch", name: "switchSite", serve: typed(switchSite), params: "cluster owner ignore_lock", long: true},
	{pattern: "POST /sites/{site}/promote", name: "promoteSite", serve: typed(promoteSite), params: "yes_lose_data release cluster", long: true},
	{pattern: "POST /sites/{site}/release", name: "releaseSite", serve: typed(releaseSite), params: "cluster"},

	{pattern: "GET /clients", name: "listClients", serve: typed(listClients), params: "offset limit"},
	{pattern: "POST /clients/{client}/disconnect", name: "disconnectClient", serve: typed(disconnectClient), params: "keep_out"},
	{pattern: "GET /groups", name: "listGroups", serve: typed(listGroups), params: "offset limit", needs: readRealm},
	{pattern: "GET /locks", name: "listLocks", serve: typed(listLocks), params: "offset limit", needs: readRealm},

	{pattern: "GET /amqp/queues", name: "listAMQPQueues", serve: listAMQP(amqpview.Queues), params: amqpParams + " queue sort detail", needs: readRealm},
	{pattern: "GET /amqp/exchanges", name: "listAMQPExchanges", serve: listAMQP(amqpview.Exchanges), params: amqpParams + " exchange", needs: readRealm},
	{pattern: "GET /amqp/bindings", name: "listAMQPBindings", serve: listAMQP(amqpview.Bindings), params: amqpParams + " queue exchange", needs: readRealm},
	{pattern: "GET /amqp/consumers", name: "listAMQPConsumers", serve: listAMQP(amqpview.Consumers), params: amqpParams + " queue detail", needs: readRealm},
	{pattern: "GET /amqp/connections", name: "listAMQPConnections", serve: listAMQP(amqpview.Connections), params: amqpParams, needs: readRealm},
	{pattern: "GET /amqp/channels", name: "listAMQPChannels", serve: listAMQP(amqpview.Channels), params: amqpParams, needs: readRealm},
	{pattern: "GET /amqp/notices", name: "listAMQPNotices", serve: listAMQP(amqpview.Notices), params: amqpParams + " kinds", needs: readRealm},
	{pattern: "DELETE /amqp/queues", name: "deleteAMQPQueue", serve: typed(deleteQueue), params: "vhost stored_as!", needs: readRealm},
	{pattern: "GET /amqp/messages", name: "browseAMQPQueue", serve: typed(browseQueue), params: browseQueueParams, needs: readRealm},
	{pattern: "POST /amqp/publish", name: "publishAMQP", serve: typed(publishAMQP), params: publishAMQPParams, needs: readRealm},
	{pattern: "POST /amqp/move", name: "moveAMQPMessages", serve: typed(moveMessages), params: moveParams, long: true, needs: readRealm},
	{pattern: "GET /amqp/policies", name: "listAMQPPolicies", serve: typed(listPolicies), params: "vhost", needs: readRealm},
	{pattern: "POST /amqp/policies", name: "setAMQPPolicy", serve: typed(setPolicy), params: setPolicyParams, needs: readRealm},
	{pattern: "DELETE /amqp/policies", name: "deleteAMQPPolicy", serve: typed(deletePolicy), params: deletePolicyParams, needs: readRealm},
	{pattern: "POST /amqp/queue-type", name: "setAMQPQueueType", serve: typed(setQueueType), params: "vhost queue_type!", needs: readRealm},
	{pattern: "GET /amqp/definitions", name: "exportAMQPDefinitions", serve: typed(exportDefinitions), params: "vhost", needs: readRealm},

	{pattern: "GET /realm", name: "getRealm", serve: typed(getRealm)},
	{pattern: "GET /realm/revisions", name: "listRevisions", serve: typed(listRevisions), params: "limit"},
	{pattern: "GET /realm/revisions/{revision}", name: "getRevision", serve: typed(getRealm)},
	{pattern: "POST /realm/validate", name: "validateRealm", serve: typed(validateRealm), params: "document! file", needs: readRealm},
	{pattern: "POST /realm/plan", name: "planRealm", serve: typed(planRealm), params: "document! file", needs: readRealm},
	{pattern: "POST /realm/apply", name: "applyRealm", serve: typed(applyRealm), params: "document! file expected_revision allow_delete allow_open owner ignore_lock", needs: readRealm},
	{pattern: "POST /realm/upgrade", name: "upgradeRealm", serve: typed(upgradeRealm), needs: []realm.Permission{realm.MayAdminister, realm.MayWriteRealm}},

	{pattern: "GET /users", name: "listUsers", serve: typed(listUsers), params: "search offset limit", needs: readRealm},
	{pattern: "DELETE /servers/{server}", name: "removeServer", serve: typed(removeServer), params: "owner ignore_lock"},

	{pattern: "GET /events", name: "listEvents", serve: typed(listEvents), params: "after since limit severity kinds server cluster"},
	{pattern: "GET /log-levels", name: "getLogLevels", serve: typed(getLogLevels), params: "server"},
	{pattern: "POST /log-levels", name: "setLogLevels", serve: typed(setLogLevels), params: "levels for reset server"},
	{pattern: "GET /profile", name: "getProfile", serve: handler{run: getProfile}, params: "kind! seconds", needs: []realm.Permission{realm.MayAdminister}},
}
