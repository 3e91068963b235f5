//go:build versions

package versions

import (
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// TestOpenAPIKeepsTheRelease compares both OpenAPI documents with those that the last release serves.
func TestOpenAPIKeepsTheRelease(t *testing.T) {
	both(t)
	present := openAPIDocuments(t, *newProgram)
	for api, released := range openAPIDocuments(t, *oldProgram) {
		for _, change := range breaks(api, released, present[api]) {
			t.Errorf("%s; programs for release %s must keep working", change, lastRelease)
		}
	}
}

func openAPIDocuments(t *testing.T, program string) map[string]any {
	f := harness.New(t, 1)
	n := f.Nodes[0]
	n.Program, n.ServesHTTP = program, true
	f.StartAll()
	documents := map[string]any{}
	for api, url := range map[string]string{"data API": n.URL() + "/v1/openapi.json", "admin API": "http://" + n.Ops + "/api/v1/openapi.json"} {
		answer, err := http.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		documents[api] = values(t, answer.Body)[0]
		_ = answer.Body.Close()
		if field(documents[api], "paths") == nil {
			t.Fatalf("%s answers %v", url, documents[api])
		}
	}
	return documents
}

// breaks returns what a part of an OpenAPI document has lost or changed, and what it newly demands of a request.
// Package openapi describes requests below paths, and only answers in components.
func breaks(path string, old, now any) (found []string) {
	was, isObject := old.(map[string]any)
	is, stillObject := now.(map[string]any)
	if !isObject || !stillObject {
		if reflect.DeepEqual(old, now) {
			return nil
		}
		return []string{fmt.Sprintf("%s was %.80s, and is %.80s", path, fmt.Sprint(old), fmt.Sprint(now))}
	}
	all := maps.Clone(was)
	maps.Copy(all, is)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		at, before, after := path+" "+key, was[key], is[key]
		keyword := key
		if strings.HasSuffix(path, " properties") {
			keyword = "" // the name of a field
		}
		switch {
		case keyword == "description", keyword == "summary", keyword == "examples":
		case keyword == "additionalProperties" && before == nil && after == true: // the default
		case keyword == "parameters":
			found = append(found, breaks(at, byName(before), byName(after))...)
		case keyword == "required" && strings.Contains(path, " paths "):
			found = append(found, lacking(at+" is new:", after, before)...)
		case keyword == "required", keyword == "enum" && before != nil:
			found = append(found, lacking(at+" has lost", before, after)...)
		case before != nil, slices.Contains(restrictions, keyword):
			found = append(found, breaks(at, before, after)...)
		case field(after, "required") == true: // a new parameter, or a first body
			found = append(found, at+" is new and required")
		}
	}
	return found
}

// restrictions are the keywords that narrow a schema when it gains them.
var restrictions = strings.Fields("$ref type format enum pattern minimum maximum minItems maxItems minLength maxLength items additionalProperties anyOf")

// byName turns a list of parameters into an object.
func byName(parameters any) map[string]any {
	list, _ := parameters.([]any)
	object := map[string]any{}
	for _, p := range list {
		object[fmt.Sprint(field(p, "in"), ":", field(p, "name"))] = p
	}
	return object
}

// lacking names each member of want that got lacks. Each is a list or a flag.
func lacking(text string, want, got any) (found []string) {
	if want == true && got != true {
		return []string{text + " true"}
	}
	wanted, _ := want.([]any)
	there, _ := got.([]any)
	for _, member := range wanted {
		if !slices.Contains(there, member) {
			found = append(found, fmt.Sprint(text, " ", member))
		}
	}
	return found
}

func TestPlantedBreaksOfOpenAPIAreSeen(t *testing.T) {
	const document = `{"paths": {"/a": {"post": {"operationId": "send", "summary": "Send",
		"parameters": [{"name": "wait", "in": "query", "required": false, "schema": {"type": "string", "enum": ["no", "yes"]}}],
		"requestBody": {"required": true, "schema": {"properties": {"max": {"type": "integer"}, "to": {}}, "required": ["to"]}}}}},
		"components": {"schemas": {"Sent": {"properties": {"id": {"type": "string"}, "description": {}}, "required": ["id"]}}}}`
	for _, tc := range []struct {
		name, old, now string
		breaks         bool
	}{
		{"new route", `{"/a"`, `{"/b": {}, "/a"`, false},
		{"new wording", `"Send"`, `"Post"`, false},
		{"new parameter", `[{"name"`, `[{"name": "x", "in": "query"}, {"name"`, false},
		{"new choice", `"yes"`, `"yes", "perhaps"`, false},
		{"new field of a request", `{"max"`, `{"type": {}, "max"`, false},
		{"field of a request that becomes optional", `["to"]`, `[]`, false},
		{"field that each answer has", `["id"]`, `["id", "description"]`, false},
		{"object that says that it is open", `"schema": {"properties"`, `"schema": {"additionalProperties": true, "properties"`, false},
		{"closed object", `"schema": {"properties"`, `"schema": {"additionalProperties": false, "properties"`, true},
		{"moved route", `"/a"`, `"/b"`, true},
		{"renamed operation", `"send"`, `"post"`, true},
		{"moved parameter", `"query"`, `"header"`, true},
		{"parameter that becomes required", `false`, `true`, true},
		{"new required parameter", `[{"name"`, `[{"name": "x", "in": "query", "required": true}, {"name"`, true},
		{"lost choice", `"no", `, ``, true},
		{"field that becomes required", `["to"]`, `["to", "max"]`, true},
		{"new limit", `"integer"`, `"integer", "maximum": 9`, true},
		{"other type", `"id": {"type": "string"}`, `"id": {"type": "integer"}`, true},
		{"lost field", `, "description": {}`, ``, true},
		{"field that an answer may omit", `["id"]`, `[]`, true},
	} {
		pair := values(t, strings.NewReader(document+strings.Replace(document, tc.old, tc.now, 1)))
		if found := breaks("API", pair[0], pair[1]); (found != nil) != tc.breaks || reflect.DeepEqual(pair[0], pair[1]) {
			t.Errorf("%s: %q", tc.name, found)
		}
	}
}
