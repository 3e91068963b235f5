package dataapi

import (
	"context"
	"encoding/json"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

// route is one operation of the API.
type route struct {
	pattern string
	name    string // in OpenAPI; it never changes
	serve   func(context.Context, *call) (any, error)
	needs   []realm.Permission // all of them, on the endpoint of the path
	params  string             // as for httpjson.Given.Parse; every route that is not open also takes timeout
	raw     string             // the parameters if the body is application/octet-stream; empty: it may not be
	headers string             // of the request, with spaces between them
	answer  any                // a value of the type that describes its JSON; nil if it has none
	gives   string             // the media type of an answer that is not JSON
	tagged  bool               // the answer has an ETag

	open    bool // it needs no login, and reads nothing
	large   bool // the body may have the largest message
	audited bool // the audit log records its changes
	waits   bool // it may wait for messages; its handler sets the deadline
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

// routes has all operations. The OpenAPI document and docs/reference/routes.md come from them.
var routes = []route{
	{pattern: "GET /v1/openapi.json", name: "getOpenAPI", serve: getOpenAPI, answer: json.RawMessage{}, open: true},

	{
		pattern: "POST " + endpointPath + "/messages", name: "publish", serve: publish, needs: toPublish, answer: published{}, large: true,
		params: "messages! delay if_last must_be_wanted", raw: "key ttl delay if_last must_be_wanted", headers: "Idempotency-Key",
	},
	{
		pattern: "POST /v1/subjects/{subject}/messages", name: "publishTo", serve: publishTo, answer: published{}, large: true,
		params: "messages! delay must_be_wanted", raw: "key ttl delay must_be_wanted", headers: "Idempotency-Key",
	},
	{pattern: "POST " + endpointPath + "/publishes", name: "publishJoined", serve: publishJoined, needs: toPublish, answer: joined{}, params: "publishes!"},
	{pattern: "POST /v1/subjects/{subject}/publishes", name: "publishJoinedTo", serve: publishJoinedTo, answer: joined{}, params: "publishes!"},
	{pattern: "GET " + endpointPath + "/messages", name: "browse", serve: browse, needs: toBrowse, answer: httpjson.Browsed{}, params: httpjson.BrowseParams},

	{
		pattern: "PUT " + durablePath, name: "createDurable", serve: createDurable, needs: toCreate, answer: created{}, audited: true,
		params: "kind matcher subjects rules from", headers: "If-None-Match",
	},
	{
		pattern: "PUT /v1/durables/{durable}", name: "subscribeTo", serve: subscribeTo, answer: createdAt{}, audited: true,
		params: "subjects! kind matcher rules from", headers: "If-None-Match",
	},
	{
		pattern: "PATCH " + durablePath, name: "changeDurable", serve: changeDurable, needs: toCreate, answer: changed{}, audited: true,
		params: "matcher subjects rules allow_delete",
	},
	{pattern: "DELETE " + durablePath, name: "deleteDurable", serve: deleteDurable, needs: toCreate, answer: done{}, audited: true, headers: "Idempotency-Key"},
	{
		pattern: "POST " + durablePath + "/receive", name: "receive", serve: receive, needs: toSubscribe, answer: received{}, waits: true,
		params: "max wait lease ack fields", headers: clientHeader,
	},
	{
		pattern: "POST " + durablePath + "/settle", name: "settle", serve: settle, needs: toSubscribe, answer: settled{},
		params: "ack nack release extend reject delay lease reason", headers: clientHeader,
	},

	{
		pattern: "GET " + mapPath + "/keys/{key}", name: "getKey", serve: getKey, needs: toSubscribe, answer: entry{}, gives: bytesType, tagged: true,
		params: "fields stale", headers: "If-Match If-None-Match",
	},
	{
		pattern: "PUT " + mapPath + "/keys/{key}", name: "putKey", serve: putKey, needs: toChangeMap, answer: written{}, tagged: true, large: true,
		params: "body body_base64 ttl", raw: "ttl", headers: "If-Match If-None-Match Idempotency-Key",
	},
	{
		pattern: "DELETE " + mapPath + "/keys/{key}", name: "deleteKey", serve: deleteKey, needs: toChangeMap, answer: done{},
		headers: "If-Match If-None-Match Idempotency-Key",
	},
	{pattern: "GET " + mapPath + "/keys", name: "listKeys", serve: listKeys, needs: toSubscribe, answer: entries{}, params: "prefix from limit fields stale"},
	{pattern: "GET " + mapPath + "/watch", name: "watchKeys", serve: watch, needs: toSubscribe, gives: eventsType, waits: true, params: "prefix after fields", headers: "Last-Event-ID"},

	{
		pattern: "POST " + endpointPath + "/requests", name: "request", serve: request, needs: toPublish, answer: response{}, large: true, waits: true,
		params: "message! fields", headers: "Idempotency-Key",
	},
	{
		pattern: "POST /v1/subjects/{subject}/requests", name: "requestTo", serve: requestTo, answer: response{}, large: true, waits: true,
		params: "message! fields", headers: "Idempotency-Key",
	},
	{pattern: "POST " + endpointPath + "/replies", name: "reply", serve: reply, needs: toSubscribe, answer: replied{}, large: true, params: "receipt! message!"},
	{
		pattern: "POST /v1/transactions", name: "transact", serve: transact, answer: committed{}, large: true,
		params: "publish ack expect_last must_be_wanted", headers: "Idempotency-Key",
	},
}

// done is the answer of a change that has no result.
type done struct{}
