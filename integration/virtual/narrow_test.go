//go:build unix

package virtual

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqpapi"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

const narrowPassword = "only-its-own"

// TestPatternsReachNoOtherQueue puts each RPC and each route to a user whose patterns cover only its own names. Outside the management API,
// it must get the answers of a user without grants. The ledger then finds all messages of the other queues.
func TestPatternsReachNoOtherQueue(t *testing.T) {
	testtier.Long(t)
	f := harness.New(t, 1)
	n := f.Nodes[0]
	n.ServesHTTP, n.ServesAMQP, n.ServesAMQPAPI = true, true, true
	f.StartAll()
	definition := `realm: test
clusters: [{name: main, durability: async, services: [{name: main-1, server: ` + n.Name + `}]}]
amqp: {vhosts: [{name: v, cluster: main}]}
`
	f.Apply(definition)
	s := server{f, n, f.Client(), f.Conn(n)}
	h := s.open(t, "v")
	h.fill()
	calls := rpcs()
	maps.Copy(calls, allRoutes(t, "http://"+n.Ops, "/api/v1"))
	maps.Copy(calls, allRoutes(t, n.URL(), "/v1"))
	for _, user := range []string{"root", "narrow", "nobody"} {
		h.must(errorOf(admin.New(s.client).AddUser(h.ctx, user, narrowPassword)))
	}
	f.Apply(definition + `security:
  users:
    - {name: root, allow: [{may: [write-realm]}]}
    - {name: narrow, tags: management, allow: [{vhost: v, configure: '^(own|perdure:)', write: '^(own|perdure:)', read: '^(own|perdure:)'}]}
`)

	for name, c := range calls {
		for _, o := range h.objects()[:ofBuffer+1] {
			got, want := h.putAs("narrow", name, c, o), h.putAs("nobody", name, c, o)
			if got != want || got == "done" && c.namesObjects() {
				t.Errorf("%s on %v: the user with patterns gets %s, and one without grants %s", name, o, got, want)
			}
		}
	}
	h.manageAs("narrow")

	root := f.Client(client.WithCredentials(client.Password("root", narrowPassword)))
	h.must(errorOf(root.Admin().ApplyRealm(h.ctx, []byte(definition), "open.yaml", client.AllowOpen())))
	h.client = f.Client()
	h.ch = s.open(t, "v").ch
	h.audit()
}

// allRoutes is routes with those that only read.
func allRoutes(t *testing.T, server, prefix string) map[string]call {
	api := map[string]string{"/api/v1": "admin", "/v1": "data"}[prefix]
	all := routes(t, api, server, prefix)
	var document struct{ Paths map[string]map[string]any }
	text, err := ask(t.Context(), "GET", server+prefix+"/openapi.json", "")
	if err != nil || json.Unmarshal(text, &document) != nil {
		t.Fatalf("the routes of %s: %v", prefix, err)
	}
	for path, operations := range document.Paths {
		if operations["get"] != nil {
			all[api+" "+path] = call{verb: "GET", url: server + prefix + strings.ReplaceAll(strings.TrimPrefix(path, prefix), "{map}", "{durable}")}
		}
	}
	return all
}

var otherNames = regexp.MustCompile(`\{(cluster|server|revision|client|link|site|subject|user|policy|name|connection|channel|node|within|unit|port|protocol)\}`)

// putAs makes a call with the request of its decision, and returns the kind of its answer.
func (h *host) putAs(user, name string, c call, o object) string {
	as, request := *h, decisions[name].request
	for _, word := range []string{"$NUMBER", "$IDS"} { // the user could not ask for them
		request = strings.ReplaceAll(request, word, "1")
	}
	login := user + ":" + narrowPassword
	as.ctx = metadata.AppendToOutgoingContext(h.ctx, "authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(login)))
	c.url = otherNames.ReplaceAllString(strings.Replace(c.url, "://", "://"+login+"@", 1), "1")
	err := as.put(c, decision{request: request}, o)
	switch {
	case err == nil:
		return "done"
	case status.Code(err) != codes.Unknown:
		return status.Code(err).String()
	}
	return err.Error()[:3]
}

// manageAs puts each route of the management API that changes something to the objects of the others, and to their perdure: names.
func (h *host) manageAs(user string) {
	api := fmt.Sprintf("http://%s:%s@%s/api", user, narrowPassword, h.node.AMQPAPI)
	h.must(errorOf(ask(h.ctx, "PUT", api+"/queues/v/own", "{}")))
	h.must(errorOf(ask(h.ctx, "PUT", api+"/exchanges/v/own", "{}")))
	const body = `{"routing_key": "billing", "payload": "x", "count": 1, "ackmode": "ack_requeue_false"}`
	native := "perdure:" + h.messages
	for _, pattern := range amqpapi.Patterns() {
		verb, path, _ := strings.Cut(pattern, " ")
		for _, names := range [][2]string{{"amq.fanout", "billing"}, {"amq.default", "own"}, {"own", "billing"}, {native, native + "/" + h.billing}} {
			hasExchange, hasQueue := strings.Contains(path, "{exchange}"), strings.Contains(path, "{queue}")
			if verb == "GET" || names[0] == "own" && !hasQueue || names[1] == "own" && !hasExchange {
				continue
			}
			address := api + otherNames.ReplaceAllString(strings.NewReplacer(
				"{vhost}", h.name, "{exchange}", names[0], "{destination}", "own", "{queue}", url.PathEscape(names[1]), "{key}", "~").Replace(path), "1")
			_, err := ask(h.ctx, verb, address, map[bool]string{true: body}[verb != "DELETE"])
			if err == nil || !strings.HasPrefix(err.Error(), "401") && !strings.HasPrefix(err.Error(), "404") {
				h.t.Errorf("%s %s is not refused: %v", verb, address, err)
			}
		}
	}
}
