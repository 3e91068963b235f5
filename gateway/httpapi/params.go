package httpapi

import (
	"encoding/json"
	"math"
	"mime"
	"net/http"
	"strings"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/meter"
)

// yamlType is the media type of a body that is a realm definition.
const yamlType = "application/yaml"

// readParams checks the names in the path, and reads the parameters.
func readParams(route *route, held *meter.Request, r *http.Request) (httpjson.Params, error) {
	for _, key := range []string{"cluster", "store", "durable", "endpoint", "client", "server", "link", "site"} {
		if r.PathValue(key) != "" && httpjson.PathName(r, key) == "" {
			return nil, httpjson.Failuref("INVALID_NAME", "the name of the %s is empty", key)
		}
	}
	if err := httpjson.CheckConditions(r, route.headers); err != nil {
		return nil, err
	}
	given, err := readBody(route, held, r)
	if err != nil {
		return nil, err
	}
	names := route.params
	if !route.open {
		names += " timeout"
	} else if r.URL.RawQuery != "" && !strings.HasPrefix(route.pattern, http.MethodGet) {
		return nil, httpjson.Invalid("%s takes no query, because proxies and browsers record it", route.pattern)
	}
	if err := given.AddQuery(r.URL.RawQuery); err != nil {
		return nil, err
	}
	return given.Parse(route.pattern, names, kinds)
}

// readBody returns the members of the body. A browser sends none of the accepted media types to another
// origin without asking it first.
func readBody(route *route, held *meter.Request, r *http.Request) (httpjson.Given, error) {
	header := r.Header.Get("Content-Type")
	if r.ContentLength == 0 && (header == "" || r.Method == http.MethodGet) {
		return httpjson.Given{}, nil
	}
	kind, _, _ := mime.ParseMediaType(header) // empty if it cannot be read
	definition := kind == yamlType && route.takesDefinition()
	if kind != "application/json" && !definition {
		return nil, httpjson.WrongType(header)
	}
	most := int64(maxBody)
	if route.open {
		most = maxLogin
	}
	body, err := httpjson.ReadBody(held, r, most)
	if err == nil {
		body, err = httpjson.AsText(body)
	}
	switch {
	case err != nil:
		return nil, err
	case definition:
		return httpjson.Given{"document": message.AppendText(nil, string(body))}, nil
	}
	given, err := httpjson.ParseBody(body)
	if err != nil {
		return nil, err
	}
	if route.open { // its parameters are texts, and a stranger gets none of the users' memory
		return given, nil
	}
	weight, err := given.Weigh()
	if err != nil {
		return nil, err
	}
	return given, held.Hold(r.Context(), int64(len(body))+weight)
}

// kinds has all parameters that are not texts.
var kinds = map[string]httpjson.Kind{
	"online": httpjson.Flag, "dry_run": httpjson.Flag, "allow_delete": httpjson.Flag, "allow_open": httpjson.Flag, "ignore_lock": httpjson.Flag, "reset": httpjson.Flag,
	"earliest": httpjson.Flag,
	"limit":    httpjson.Number(1, httpjson.MaxLimit), "offset": httpjson.Number(0, math.MaxInt32), "max_body": httpjson.Number(0, httpjson.MaxShown), "durables": durablesKind,
	"expected_revision": httpjson.Number(0, math.MaxInt32), "from_id": httpjson.ID, "until_id": httpjson.ID, "from_time": httpjson.Time, "since": httpjson.Time,
	"timeout": httpjson.Duration(httpjson.MaxTimeout), "stale": httpjson.Duration(math.MaxInt64), "keep_out": httpjson.Duration(math.MaxInt64), "for": httpjson.Duration(math.MaxInt64),
	"ids": httpjson.List[message.ID](httpjson.ID), "stores": httpjson.List[string](httpjson.Text), "messages": httpjson.List[*message.Message](httpjson.Record),
	"matcher": httpjson.Matcher, "fields": httpjson.OneOf("json", "text"), "free": httpjson.Flag, "lineage": lineageKind, "rules": rulesKind,
	"brief": httpjson.Flag, "sum": httpjson.Flag, "rates": httpjson.Flag, "endpoints": httpjson.Flag, "newest_first": httpjson.Flag, "release": httpjson.Flag,
	"inner": httpjson.Flag, "detail": httpjson.Flag, "kind": profileKinds, "seconds": httpjson.Number(1, maxProfileSeconds),
	"count": httpjson.Number(1, math.MaxInt32), "headers": objectKind, "properties": objectKind,
	"definition": objectKind, "operator": httpjson.Flag, "priority": httpjson.Number(math.MinInt, math.MaxInt),
}

var durablesKind = httpjson.Kind{Parse: parseDurables, Schema: httpjson.Number(0, httpjson.MaxLimit).Schema}

// parseDurables returns how many durables to list for each store.
func parseDurables(raw json.RawMessage) (any, error) {
	switch httpjson.Literal(raw) {
	case "false":
		return 0, nil
	case "true":
		return httpjson.MaxLimit, nil
	}
	return httpjson.Number(0, httpjson.MaxLimit).Parse(raw)
}
