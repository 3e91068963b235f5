package openapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/perdure/perdure/gateway/httpjson"
)

// API is what a document describes.
type API struct {
	Title       string
	Description string
	Kinds       map[string]httpjson.Kind // of the parameters that are not texts
	Operations  []Operation
}

// Operation is one method on one path. Its lists have spaces between the names.
type Operation struct {
	Name    string // in lower camel case; generated clients name their methods after it, so it never changes
	Pattern string // as in http.ServeMux
	Params  string // a ! follows each required one
	Headers string // of the request
	Open    bool   // it needs no login

	Takes  string       // a media type of the body besides JSON
	Beside string       // the parameters of the query beside such a body
	Answer reflect.Type // of the JSON of a success; nil if a success has no JSON
	Gives  string       // a media type of a success besides JSON
	Tagged bool         // a success has the header ETag
}

type object = map[string]any

const jsonType = "application/json"

// explained has the headers and media types that an operation may name.
var explained = map[string]string{
	"Idempotency-Key": "1 to 256 bytes. For 10 minutes, a repeat with the same key stores nothing, and gets the first answer if that is stored.",
	"If-Match":        "The ETags of which the key must have one, or *: the key must exist.",
	"If-None-Match":   "The ETags that the key must not have, or *: the key or the durable must not exist.",
	"Last-Event-ID":   "The id of the last event that you have.",
	"Perdure-Client":  "A random word for each process, and perhaps a space and a name for operators. With it, a crash fails only the message that caused it.",

	"application/octet-stream":   "The body of one message.",
	"application/vnd.go.profile": "A file for go tool pprof, or for go tool trace.",
	"application/x-ndjson":       "A line with the progress every second, then a line with the result or the error.",
	"application/yaml":           "A realm definition.",
	"text/event-stream":          "Server-sent events: reset, put, ready, delete and error.",
}

// refusal is the answer to a request that has failed.
type refusal struct {
	Error httpjson.Failure `json:"error"`
}

// Document returns the JSON of the description. An error means that a table of routes is wrong.
func (a API) Document() (json.RawMessage, error) {
	b := &builder{kinds: a.Kinds, types: map[string]reflect.Type{}, schemas: object{}}
	paths, named := map[string]object{}, map[string]bool{}
	for _, o := range a.Operations {
		if o.Name == "" || named[o.Name] {
			b.fail("%s needs a name of its own", o.Pattern)
		}
		named[o.Name] = true
		method, path, _ := strings.Cut(o.Pattern, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(method)] = b.operation(o)
	}
	failed := object{
		"description": "The request has failed. Branch on reason; outcome says whether something was done.",
		"content":     object{jsonType: object{"schema": b.schemaOf(reflect.TypeFor[refusal]())}},
	}
	if b.err != nil {
		return nil, b.err
	}
	return json.Marshal(object{
		"openapi":  "3.1.0",
		"info":     object{"title": a.Title, "description": a.Description, "version": "1", "license": object{"name": "Apache-2.0", "identifier": "Apache-2.0"}},
		"servers":  []object{{"url": "/", "description": "The server that has sent this document."}},
		"paths":    paths,
		"security": []object{{"password": []string{}}, {"token": []string{}}, {"certificate": []string{}}, {}},
		"components": object{
			"schemas": b.schemas, "responses": object{"Failed": failed},
			"securitySchemes": object{
				"password":    object{"type": "http", "scheme": "basic"},
				"token":       object{"type": "http", "scheme": "bearer", "bearerFormat": "JWT"},
				"certificate": object{"type": "mutualTLS"},
			},
		},
	})
}

// builder collects the named schemas of a document, and its mistakes.
type builder struct {
	kinds   map[string]httpjson.Kind
	types   map[string]reflect.Type // by the name of their schema
	schemas object
	err     error
}

func (b *builder) fail(format string, args ...any) {
	b.err = errors.Join(b.err, fmt.Errorf("openapi: "+format, args...))
}

var (
	capital  = regexp.MustCompile(`[A-Z]+`)
	wildcard = regexp.MustCompile(`\{(\w+)\}`)
)

func (b *builder) operation(o Operation) object {
	parameters, body := b.request(o)
	described := object{
		"operationId": o.Name, "summary": capitalized(strings.ToLower(capital.ReplaceAllString(o.Name, " $0"))),
		"parameters": parameters, "responses": b.responses(o),
	}
	if body != nil {
		described["requestBody"] = body
	}
	if o.Open {
		described["security"] = []object{}
	}
	return described
}

// request puts the parameters of POST, PUT and PATCH into the body, and those of other methods into the query.
// The timeout is always in the query, so that an operation without other parameters needs no body.
func (b *builder) request(o Operation) (parameters []object, body object) {
	parameters = []object{}
	for _, m := range wildcard.FindAllStringSubmatch(o.Pattern, -1) {
		parameters = append(parameters, object{
			"name": m[1], "in": "path", "required": true, "schema": httpjson.Text.Schema,
			"description": "If it is . or .., also after underscores, put a _ before it.",
		})
	}
	for name := range strings.FieldsSeq(o.Headers) {
		parameters = append(parameters, object{"name": name, "in": "header", "schema": httpjson.Text.Schema, "description": b.explain(name)})
	}
	method, _, _ := strings.Cut(o.Pattern, " ")
	var members []string
	for param := range strings.FieldsSeq(o.Params) {
		name, required := strings.CutSuffix(param, "!")
		if (method == http.MethodPost || method == http.MethodPut || method == http.MethodPatch) && name != "timeout" {
			members = append(members, param)
		} else {
			parameters = append(parameters, with(b.inQuery(name), "required", required))
		}
	}
	for name := range strings.FieldsSeq(o.Beside) {
		parameters = append(parameters, with(b.inQuery(name), "description", "For a body of the type "+o.Takes+"."))
	}
	if len(members) == 0 {
		return parameters, nil
	}
	schema := httpjson.ObjectSchema(strings.Join(members, " "), b.kinds)
	return parameters, object{"required": schema["required"] != nil, "content": b.content(schema, o.Takes)}
}

// inQuery describes a parameter of the query. A string stands for each other type that it may have.
func (b *builder) inQuery(name string) object {
	s := httpjson.KindOf(name, b.kinds).Schema
	if types, _ := s["type"].([]string); slices.Contains(types, "string") {
		s = with(s, "type", "string")
		delete(s, "additionalProperties")
	}
	return object{"name": name, "in": "query", "schema": s}
}

func (b *builder) responses(o Operation) object {
	var answer httpjson.Schema
	if o.Answer != nil {
		answer = b.schemaOf(o.Answer)
	}
	done := object{"description": "Done.", "content": b.content(answer, o.Gives)}
	if o.Tagged {
		done["headers"] = object{"ETag": object{"description": "The version of the key, in quotes.", "schema": httpjson.Text.Schema}}
	}
	responses := object{"200": done, "default": object{"$ref": "#/components/responses/Failed"}}
	if o.Tagged && strings.HasPrefix(o.Pattern, http.MethodGet) {
		responses["304"] = object{"description": "The key has the ETag of If-None-Match."}
	}
	return responses
}

// content lists JSON if there is a schema, and another media type if there is one.
func (b *builder) content(schema httpjson.Schema, other string) object {
	content := object{}
	if schema != nil {
		content[jsonType] = object{"schema": schema}
	}
	if other != "" {
		content[other] = object{"schema": object{"type": "string", "contentMediaType": other, "description": b.explain(other)}}
	}
	return content
}

func (b *builder) explain(name string) string {
	if explained[name] == "" {
		b.fail("%s is not in the table explained", name)
	}
	return explained[name]
}

func capitalized(s string) string {
	first := min(1, len(s))
	return strings.ToUpper(s[:first]) + s[first:]
}
