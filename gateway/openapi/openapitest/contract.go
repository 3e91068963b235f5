package openapitest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

const jsonType = "application/json"

type parameter struct{ Name, In string }

// operation has the parts of an OpenAPI operation that Check reads.
type operation struct {
	Name       string `json:"operationId"`
	Parameters []parameter
	Request    struct {
		Content map[string]struct {
			Schema struct{ Properties map[string]any }
		}
	} `json:"requestBody"`
	Responses map[string]struct{ Content, Headers map[string]any }

	pointer string // to its place in the document
}

// Contract is a document. Its methods may be called concurrently.
type Contract struct {
	mux        *http.ServeMux
	operations map[string]operation // by the pattern of mux

	mu struct {
		sync.Mutex
		compiler *jsonschema.Compiler // it keeps the schemas that it has compiled
	}
}

// Parse reads a document.
func Parse(document []byte) (*Contract, error) {
	var parts struct {
		Paths map[string]map[string]operation
	}
	tree, err := jsonschema.UnmarshalJSON(bytes.NewReader(document))
	if err := errors.Join(err, json.Unmarshal(document, &parts)); err != nil {
		return nil, err
	}
	c := &Contract{mux: http.NewServeMux(), operations: map[string]operation{}}
	for path, methods := range parts.Paths {
		for method, o := range methods {
			pattern := strings.ToUpper(method) + " " + path
			o.pointer = "/paths/" + url.PathEscape(strings.ReplaceAll(path, "/", "~1")) + "/" + method
			c.operations[pattern] = o
			c.mux.Handle(pattern, http.NotFoundHandler())
		}
	}
	if at := vagueObject("", tree); at != "" {
		return nil, fmt.Errorf("the object at %s has neither properties nor additionalProperties, so generated clients may allow no members", at)
	}
	closeObjects(tree)
	c.mu.compiler = jsonschema.NewCompiler()
	c.mu.compiler.AssertFormat()
	return c, c.mu.compiler.AddResource("urn:document", tree)
}

// vagueObject returns where a schema allows an object without a word about its members, or "".
func vagueObject(at string, tree any) string {
	children, _ := tree.([]any)
	for i, child := range children {
		if found := vagueObject(fmt.Sprint(at, "/", i), child); found != "" {
			return found
		}
	}
	node, _ := tree.(map[string]any)
	types, _ := node["type"].([]any)
	if (node["type"] == "object" || slices.Contains(types, any("object"))) && node["properties"] == nil && node["additionalProperties"] == nil {
		return at
	}
	for key, child := range node {
		if found := vagueObject(at+"/"+key, child); found != "" {
			return found
		}
	}
	return ""
}

// closeObjects forbids other keys in each schema that lists properties, and does not mention others.
func closeObjects(tree any) {
	switch node := tree.(type) {
	case []any:
		for _, child := range node {
			closeObjects(child)
		}
	case map[string]any:
		for _, child := range node {
			closeObjects(child)
		}
		if node["type"] == "object" && node["properties"] != nil && node["additionalProperties"] == nil {
			node["additionalProperties"] = false
		}
	}
}

// Names returns the names of all operations, sorted.
func (c *Contract) Names() (names []string) {
	for _, o := range c.operations {
		names = append(names, o.Name)
	}
	slices.Sort(names)
	return names
}

// Check compares an answer with the document. After a success, it also compares the request, and returns the
// name of the operation. It ignores a request for which the document has no operation.
func (c *Contract) Check(answer *http.Response, body []byte) (done string, err error) {
	_, pattern := c.mux.Handler(answer.Request)
	o, ok := c.operations[pattern]
	if !ok || answer.Request.Method == http.MethodHead {
		return "", nil
	}
	status := strconv.Itoa(answer.StatusCode)
	response, listed := o.Responses[status]
	switch media := mediaType(answer.Header); {
	case answer.StatusCode >= http.StatusBadRequest && media != jsonType: // from a listener that is closed, or has no API
	case answer.StatusCode >= http.StatusBadRequest:
		err = c.validate("/components/responses/Failed", body)
	case !listed:
		err = fmt.Errorf("it lacks the status %s", status)
	case answer.StatusCode != http.StatusOK:
	case response.Content[media] == nil:
		err = fmt.Errorf("it lacks answers of the type %q", media)
	case (response.Headers["ETag"] != nil) != (answer.Header.Get("ETag") != ""):
		err = errors.New("only one of them has the header ETag")
	default:
		if done, err = o.Name, c.checkRequest(o, answer.Request); err == nil && media == jsonType {
			err = c.validate(o.pointer+"/responses/200", body)
		}
	}
	if err != nil {
		return "", fmt.Errorf("%s differs from the OpenAPI document: %w; the answer is %.1000s", pattern, err, body)
	}
	return done, nil
}

// checkRequest compares a request that the server has accepted. The server takes each parameter from the query
// or from the body, and the document names one of the two.
func (c *Contract) checkRequest(o operation, r *http.Request) error {
	inQuery := func(name string) bool { return slices.Contains(o.Parameters, parameter{name, "query"}) }
	inBody := func(name string) bool { return o.Request.Content[jsonType].Schema.Properties[name] != nil }
	for name := range r.URL.Query() {
		if !inQuery(name) && !inBody(name) {
			return fmt.Errorf("it lacks the parameter %s", name)
		}
	}
	if mediaType(r.Header) != jsonType || r.GetBody == nil || o.Request.Content == nil {
		return nil
	}
	reader, err := r.GetBody()
	if err != nil {
		return err
	}
	body, err := io.ReadAll(reader)
	var members map[string]json.RawMessage
	if err != nil || json.Unmarshal(body, &members) != nil {
		return err // the server also reads an empty body, and UTF-16
	}
	maps.DeleteFunc(members, func(name string, _ json.RawMessage) bool { return inQuery(name) && !inBody(name) })
	if body, err = json.Marshal(members); err != nil {
		return err
	}
	return c.validate(o.pointer+"/requestBody", body)
}

// validate compares JSON with the schema of the request or response at a pointer.
func (c *Contract) validate(pointer string, text []byte) error {
	c.mu.Lock()
	schema, err := c.mu.compiler.Compile("urn:document#" + pointer + "/content/application~1json/schema")
	c.mu.Unlock()
	if err != nil {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return err
	}
	return schema.Validate(value)
}

func mediaType(h http.Header) string {
	media, _, _ := mime.ParseMediaType(h.Get("Content-Type")) // empty if it cannot be read
	return media
}
