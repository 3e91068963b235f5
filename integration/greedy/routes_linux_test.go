//go:build integration

package greedy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// The listeners for clients.
const (
	grpcListener = "gRPC"
	dataListener = "data API"
	opsListener  = "operators"
	amqpListener = "AMQP"
)

// route is a route or a method, with an ordinary request of the greedy user.
type route struct {
	listener, method, path string
	request                []byte
	versions               []int                         // of HTTP, that the listener speaks
	body                   *schema                       // nil: it takes no JSON
	keyed                  bool                          // it takes an Idempotency-Key
	rpc                    protoreflect.MethodDescriptor // nil unless it is gRPC
	answer                 int                           // its size for the greedy user, up to largeAnswer
}

// largeAnswer is the size from which an answer counts as large. A stream of gRPC does, too.
const largeAnswer = 256 << 10

// schema is the part of a JSON schema from which the test makes bodies.
type schema struct {
	Type       any // a text, or a list of them
	Properties map[string]*schema
	Required   []string
	Items      *schema
	MaxItems   int
}

func (s *schema) is(kind string) bool { return strings.Contains(fmt.Sprint(s.Type), kind) }

// The values of parameters, by name. A route with another required parameter fails the test until that has a value here.
var (
	inPaths = map[string]string{
		"endpoint": "greedy", "store": "greedy", "subject": "greedy.news", "durable": "everyone", "map": "seats", "key": "large",
		"cluster": "main", "server": "s1", "revision": "1", "client": "1", "link": "none", "site": "none",
	}
	inQueries = map[string]string{"limit": "1000", "max_body": "1048576", "timeout": "2m", "queue": deep(0), "stored_as": "gone%23tej7m2ec6e-1", "policy": "spare"}
	inBodies  = map[string]string{
		"endpoint": `"greedy"`, "id": "0", "ids": `["1"]`, "max": "1000", "lease": `"1s"`, "kind": `"shared"`, "subjects": `["greedy.spare"]`,
		"publish": `[{"endpoint":"greedy","messages":[{}]}]`, "receipt": `"RECEIPT"`, "release": `["RECEIPT"]`,
		"document": `"realm: tests"`, "levels": `"info"`, "service": `"main-1"`, "body": `"text"`, "from_id": "1",
		"policy": `"spare"`, "pattern": `"^none$"`, "definition": `{"max-length":1}`, "queue_type": `"classic"`,
	}
	// inCalls has the fields of all requests of gRPC, and inCall replaces it for some.
	inCalls = `{"endpoint": "greedy", "store": "greedy", "cluster": "main", "durable": "everyone", "subjects": ["greedy.news"], "name": "greedy",
		"open": {"endpoint": "greedy", "durable": "everyone", "credit_messages": 1000000, "credit_bytes": 1000000000},
		"document": "cmVhbG06IHRlc3Rz", "member": 1, "observer": true, "secret": "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}`
	inCall = map[protoreflect.Name]string{
		"GetKeys":         `{"endpoint": "cinema", "durable": "seats", "keys": ["large"]}`,
		"WatchKeys":       `{"endpoint": "cinema", "durable": "seats"}`,
		"Unsubscribe":     `{"endpoint": "greedy", "durable": "spare"}`,
		"UnsubscribeOnce": `{"endpoint": "greedy", "durable": "spare", "key": "a2V5"}`,
		"ChangeDurable":   `{"endpoint": "greedy", "durable": "` + changing + `", "rules": "{}"}`,
	}
	// inSecondFrame has the request that makes a stream send messages, if the first one does not.
	inSecondFrame = map[protoreflect.Name]string{"Take": `{"takes": [{"lease": "9223372036854775809", "max_messages": 1000, "lease_ms": 1000}]}`}
)

// changing is a dynamic durable that no route deletes. Only a dynamic durable can be changed.
const changing = "changing"

// findRoutes returns all that the listeners serve. It sends the ordinary request of each route once.
func findRoutes(t testing.TB, at *target) []*route {
	t.Helper()
	create := &route{listener: dataListener, method: "PUT", path: "/v1/endpoints/greedy/durables/" + changing + "?timeout=2m",
		request: []byte(`{"kind":"shared","subjects":["greedy.spare"]}`)}
	if err := create.sound(t.Context(), at); err != nil {
		t.Fatal(err)
	}
	data, ops := documented(t, at, dataListener, "/v1/openapi.json"), documented(t, at, opsListener, "/api/v1/openapi.json")
	// No document has the probes and the metrics. Both listeners get the paths that the server's source names, and an unknown one.
	for _, path := range regexp.MustCompile(`"(?:GET )?(/[a-z/]*)"`).FindAllStringSubmatch(string(must(os.ReadFile("../../server/routes.go")))+`"/unknown"`, -1) {
		if !slices.ContainsFunc(data, func(r *route) bool { return r.path == path[1] }) {
			data, ops = append(data, &route{listener: dataListener, method: "GET", path: path[1]}), append(ops, &route{listener: opsListener, method: "GET", path: path[1]})
		}
	}
	if err := fs.WalkDir(os.DirFS("../../gateway/console/static"), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			ops = append(ops, &route{listener: opsListener, method: "GET", path: "/" + name})
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	for _, routes := range [][]*route{data, ops} {
		versions := []int{1}
		if _, _, err := at.ask(t.Context(), stranger, &route{listener: routes[0].listener, method: "GET", path: "/livez", versions: []int{2}}, 0); err == nil {
			versions = append(versions, 2)
		}
		for _, r := range routes {
			r.versions = versions
		}
	}
	all := slices.Concat(data, ops, methods(t), amqpRoutes(t), managementRoutes(t))
	for _, path := range []string{"/livez", "/readyz", "/metrics", "/index.html", "/grpc.health.v1.Health/Watch"} {
		if !slices.ContainsFunc(all, func(r *route) bool { return r.path == path }) {
			t.Fatalf("the test does not find %s any more", path)
		}
	}
	all = slices.DeleteFunc(all, func(r *route) bool { return *listener != "" && r.listener != *listener })
	if len(all) == 0 {
		t.Fatalf("no listener has the name %q", *listener)
	}
	for _, r := range all {
		if err := r.sound(t.Context(), at); err != nil {
			t.Errorf("%s %s: %v", r.method, r.path, err)
		}
	}
	return all
}

// sound measures the answer. It fails if the server does not understand the request, because then no misuse would reach the handler.
func (r *route) sound(ctx context.Context, at *target) error {
	if r.listener == amqpListener {
		return r.soundAMQP(ctx, at)
	}
	once, most := *r, largeAnswer
	if strings.Contains(r.path, "/requests?") { // no program replies
		once.path = strings.Replace(r.path, "timeout=2m", "timeout=1s", 1)
	}
	if r.rpc != nil && r.rpc.IsStreamingServer() {
		most = 0 // it may never end
	}
	status, text, err := at.ask(ctx, greedy, &once, most)
	if r.answer = len(text); most == 0 && status == "200" {
		r.answer = largeAnswer
	}
	described := strings.Contains(r.path, "timeout=") && !strings.Contains(r.path, "/replies?") // only a request has a receipt for a reply
	if status == "gRPC 3" || described && slices.Contains([]string{"400", "404", "405", "415"}, status) {
		return fmt.Errorf("%s %s; add the values that it needs to inPaths, inBodies or inCalls", status, text)
	}
	return err
}

// documented returns the routes of an OpenAPI document.
func documented(t testing.TB, at *target, listener, path string) (routes []*route) {
	t.Helper()
	var document struct {
		Paths map[string]map[string]struct {
			Parameters  []struct{ Name, In string }
			RequestBody struct {
				Content map[string]struct{ Schema *schema }
			}
		}
	}
	_, text, err := at.ask(t.Context(), stranger, &route{listener: listener, method: "GET", path: path}, 1<<24)
	if err = cmp.Or(err, json.Unmarshal(text, &document)); err != nil || len(document.Paths) == 0 {
		t.Fatalf("%s has no routes: %v", path, err)
	}
	for _, pattern := range slices.Sorted(maps.Keys(document.Paths)) {
		for _, method := range slices.Backward(slices.Sorted(maps.Keys(document.Paths[pattern]))) { // PUT comes before DELETE
			operation := document.Paths[pattern][method]
			r := &route{listener: listener, method: strings.ToUpper(method), body: operation.RequestBody.Content["application/json"].Schema}
			values := maps.Clone(inPaths)
			if strings.Contains(pattern, "{map}") {
				values["endpoint"] = "cinema"
			}
			if method == "put" || method == "delete" { // the other routes need theirs
				values["durable"], values["key"] = "spare", "spare"
			}
			if method == "patch" || strings.HasSuffix(pattern, "/change") {
				values["durable"] = changing
			}
			r.path = regexp.MustCompile(`\{\w+\}`).ReplaceAllStringFunc(pattern, func(name string) string {
				value, ok := values[strings.Trim(name, "{}")]
				if !ok {
					t.Errorf("%s: add a value for %s to inPaths", pattern, name)
				}
				return value
			})
			separator := "?"
			for _, p := range operation.Parameters {
				if value, ok := inQueries[p.Name]; ok && p.In == "query" {
					r.path, separator = r.path+separator+p.Name+"="+value, "&"
				}
				r.keyed = r.keyed || p.Name == "Idempotency-Key"
			}
			if r.body != nil {
				r.request = at.withReceipt(r.body.ordinary("", true))
			}
			routes = append(routes, r)
		}
	}
	return routes
}

// ordinary returns a small value. An object has its required members. At the top, it also has all those of inBodies.
func (s *schema) ordinary(name string, top bool) string {
	switch {
	case s.sample(name) != "":
		return s.sample(name)
	case s.Items != nil:
		return "[" + s.item() + "]"
	case s.is("object"):
		return s.object(top, "", "")
	}
	return `"RECEIPT"`
}

// sample returns the value of inBodies, or "". One name may be a list in one route, and a flag in another.
func (s *schema) sample(name string) string {
	if strings.HasPrefix(inBodies[name], "[") != s.is("array") {
		return ""
	}
	return inBodies[name]
}

// item returns an ordinary entry of a list.
func (s *schema) item() string {
	if s.Items.is("integer") {
		return "1"
	}
	return s.Items.ordinary("", false)
}

// object is ordinary for an object. Its member with the given name, if any, gets the given value.
func (s *schema) object(top bool, name, value string) string {
	var members []string
	for _, member := range slices.Sorted(maps.Keys(s.Properties)) {
		if member == name {
			members = append(members, `"`+member+`":`+value)
		} else if slices.Contains(s.Required, member) || top && s.Properties[member].sample(member) != "" {
			members = append(members, `"`+member+`":`+s.Properties[member].ordinary(member, false))
		}
	}
	return "{" + strings.Join(members, ",") + "}"
}

// methods returns the methods of gRPC's services. Each stream that a server sends is also called through the relay.
func methods(t testing.TB) (routes []*route) {
	t.Helper()
	for file := range protoregistry.GlobalFiles.RangeFiles {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			if file.Package() != "grpc.health.v1" && !strings.HasPrefix(string(file.Package()), "perdure.") {
				continue
			}
			for j := range service.Methods().Len() {
				rpc := service.Methods().Get(j)
				encode := func(text string) []byte {
					request := dynamicpb.NewMessage(rpc.Input())
					if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(text), request); err != nil {
						t.Errorf("%s: %v; add a request to inCall", rpc.FullName(), err)
					}
					return framed(must(proto.Marshal(request)))
				}
				r := route{listener: grpcListener, method: "POST", path: fmt.Sprintf("/%s/%s", service.FullName(), rpc.Name()), versions: []int{2}, rpc: rpc}
				r.request = encode(cmp.Or(inCall[rpc.Name()], inCalls))
				if second, ok := inSecondFrame[rpc.Name()]; ok {
					r.request = append(r.request, encode(second)...)
				}
				if routes = append(routes, &r); rpc.IsStreamingServer() && service.Name() == "Messages" {
					relayed := r
					relayed.path = perdurepb.RelayedPrefix + r.path
					routes = append(routes, &relayed)
				}
			}
		}
	}
	return routes
}

// framed returns a message of gRPC with its prefix.
func framed(message []byte) []byte { return append(announce(len(message)), message...) }

// target is a server, and the logins for it.
type target struct {
	Addresses map[string]string // by listener
	Tokens    map[string]string // by user
	Receipt   string            // of a message of the greedy user
}

func (at *target) withReceipt(body string) []byte {
	return []byte(strings.ReplaceAll(body, "RECEIPT", at.Receipt))
}

func (at *target) request(ctx context.Context, user string, r *route, body io.Reader) *http.Request {
	request := must(http.NewRequestWithContext(ctx, r.method, "http://"+at.Addresses[r.listener]+r.path, body))
	if user != stranger {
		request.Header.Set("Authorization", "Bearer "+at.Tokens[user])
	}
	request.Header.Set("Content-Type", "application/json")
	if r.rpc != nil {
		request.Header.Set("Content-Type", "application/grpc")
		request.Header.Set("Te", "trailers")
	}
	if strings.HasPrefix(r.path, perdurepb.RelayedPrefix) {
		request.Header.Set(perdurepb.RelayTo, at.Addresses[grpcListener])
	}
	return request
}

// ask sends an ordinary request on a new connection, and returns up to most bytes of the answer.
func (at *target) ask(ctx context.Context, user string, r *route, most int) (status string, text []byte, _ error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	web := transport(slices.Equal(r.versions, []int{2}))
	defer web.CloseIdleConnections()
	answer, err := web.RoundTrip(at.request(ctx, user, r, bytes.NewReader(r.request)))
	if err != nil {
		return "", nil, err
	}
	defer answer.Body.Close()
	text, err = io.ReadAll(io.LimitReader(answer.Body, int64(most)))
	return statusOf(answer), append(text, answer.Header.Get("Grpc-Message")...), err
}

func statusOf(answer *http.Response) string {
	if code := answer.Header.Get("Grpc-Status"); code != "" && code != "0" {
		return "gRPC " + code
	}
	return fmt.Sprint(answer.StatusCode)
}

func transport(http2 bool) *http.Transport {
	web := &http.Transport{Protocols: new(http.Protocols), DisableCompression: true}
	web.Protocols.SetHTTP1(!http2)
	web.Protocols.SetUnencryptedHTTP2(http2)
	return web
}

// must is for calls that fail only if the test itself is wrong.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
