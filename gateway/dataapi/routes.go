package dataapi

import (
	"context"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

// route is one operation of the API.
type route struct {
	pattern string
	serve   func(context.Context, *call) (any, error)
	needs   []realm.Permission // all of them, on the endpoint of the path
	params  string             // as for httpjson.Given.Parse; every route that is not open also takes timeout
	raw     string             // the parameters if the body is application/octet-stream; empty: it may not be
	headers string             // of the request, with spaces between them
	answer  any                // a value of the type that describes the answer; nil if the API does not define it

	open    bool  // it needs no login, and reads nothing
	large   bool  // the body may have the largest message
	audited bool  // the audit log records its changes
	waits   int64 // how many waiting requests it counts as; its handler sets the deadline
}

const (
	endpointPath = "/v1/endpoints/{endpoint}"
	durablePath  = endpointPath + "/durables/{durable}"
	mapPath      = endpointPath + "/maps/{map}"
)

var (
	toPublish   = []realm.Permission{realm.MayPublish}
	toSubscribe = []realm.Permission{realm.MaySubscribe}
	toBrowse    = []realm.Permission{realm.MayBrowse}
	toCreate    = []realm.Permission{realm.MayCreateDurables}
	toChangeMap = []realm.Permission{realm.MayPublish, realm.MaySubscribe}
)

// routes has all operations. docs/http.md has a row for each.
var routes = []route{
	{
		pattern: "POST " + endpointPath + "/messages", serve: publish, needs: toPublish, answer: published{}, large: true,
		params: "messages! delay if_last", raw: "key ttl delay if_last", headers: "Idempotency-Key",
	},
	{pattern: "GET " + endpointPath + "/messages", serve: browse, needs: toBrowse, params: httpjson.BrowseParams},

	{pattern: "PUT " + durablePath, serve: createDurable, needs: toCreate, answer: created{}, audited: true, params: "kind matcher from"},
	{pattern: "DELETE " + durablePath, serve: deleteDurable, needs: toCreate, answer: done{}, audited: true},
	{pattern: "POST " + durablePath + "/receive", serve: receive, needs: toSubscribe, answer: received{}, waits: 1, params: "max wait lease ack fields"},
	{pattern: "POST " + durablePath + "/settle", serve: settle, needs: toSubscribe, answer: settled{}, params: "ack nack release extend reject delay lease reason"},

	{pattern: "GET " + mapPath + "/keys/{key}", serve: getKey, needs: toSubscribe, answer: entry{}, params: "fields stale", headers: "If-None-Match"},
	{
		pattern: "PUT " + mapPath + "/keys/{key}", serve: putKey, needs: toChangeMap, answer: written{}, large: true,
		params: "body body_base64 ttl", raw: "ttl", headers: "If-Match If-None-Match Idempotency-Key",
	},
	{pattern: "DELETE " + mapPath + "/keys/{key}", serve: deleteKey, needs: toChangeMap, answer: done{}, headers: "If-Match Idempotency-Key"},
	{pattern: "GET " + mapPath + "/keys", serve: listKeys, needs: toSubscribe, answer: entries{}, params: "prefix from limit fields stale"},
	{pattern: "GET " + mapPath + "/watch", serve: watch, needs: toSubscribe, waits: watchWeight, params: "prefix after fields", headers: "Last-Event-ID"},

	{pattern: "POST " + endpointPath + "/requests", serve: request, needs: toPublish, answer: response{}, large: true, waits: 1, params: "message! fields"},
	{pattern: "POST " + endpointPath + "/replies", serve: reply, needs: toSubscribe, answer: replied{}, large: true, params: "receipt! message!"},
	{pattern: "POST /v1/transactions", serve: transact, answer: committed{}, large: true, params: "publish ack expect_last", headers: "Idempotency-Key"},
}

// done is the answer of a change that has no result.
type done struct{}
