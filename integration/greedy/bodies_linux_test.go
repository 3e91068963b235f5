//go:build integration && disks

package greedy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/perdure/perdure/gateway/amqp/amqpapi"
	"github.com/perdure/perdure/integration/harness"
)

const bodiesRealm = `
realm: tests
amqp: {vhosts: [{name: /, cluster: main}]}
clusters:
  - name: main
    election_timeout: 3s
    durability: async
    stores:
      - {name: sink, max_message_size: 16MiB}
      - {name: asks, max_message_size: 16MiB, durables: [{name: work, type: shared}]}
      - {name: cinema, endpoint: true, max_message_size: 16MiB, durables: [{name: seats, type: map}]}
      - {name: letters, max_message_size: 17MiB}
      - {name: failing, endpoint: true, max_message_size: 16MiB, durables: [{name: work, type: shared, dead_letter: letters}]}
      - name: news
        endpoint: true
        max_message_size: 16MiB
        durables:
%sendpoints:
  - {name: sink, store: sink, subjects: sink.>}
  - {name: asks, store: asks, subjects: asks.>}
`

// withoutBodies has the calls with bytes that TestBodiesUnderMemoryCap does not make, and why.
var withoutBodies = map[string][]string{
	"their bytes are a definition, a key or a question, with a small limit": {
		"rpc GetRealm", "rpc PlanRealm", "rpc ApplyRealm", "rpc ApplyRealmKeeping", "rpc UnsubscribeOnce", "rpc AskGateway",
	},
	"they move a file in chunks, which do not grow with a message":     {"rpc SaveCluster", "rpc LoadCluster", "rpc ReadState"},
	"an operator's command makes them one at a time, in bounded parts": {"rpc SiteLost", "rpc RecoverMessages", "rpc MoveMessages"},
}

// TestBodiesUnderMemoryCap makes each call that returns or accepts a body, with many callers at once. Their copies of the message are larger than
// the memory of a server. The harness fails the test if the kernel ends one. Each caller must get its answer or a clear refusal.
func TestBodiesUnderMemoryCap(t *testing.T) {
	const mib = 512
	callers, size := 72, 8_000_000
	if *allBacklogs {
		callers, size = 200, 15_000_000
	}
	durables := ""
	for i := range callers {
		durables += fmt.Sprintf("          - {name: d%d, type: shared}\n", i)
	}
	f := startCapped(t, fmt.Sprintf(bodiesRealm, durables), mib, mib, mib)
	if f == nil {
		return
	}
	r := &bodiesRun{cappedFleet: f, callers: callers, body: []byte(strings.Repeat("a", size))}
	f.step("list the calls", r.checkListed)
	f.step("store the messages", r.store)
	chosen := regexp.MustCompile(*onlyCall)
	for _, call := range bodyCalls {
		if !chosen.MatchString(call.name) {
			continue
		}
		f.step(call.name, func() {
			if call.before != nil {
				call.before(r)
			}
			r.crowd(call)
			r.end()
		})
	}
}

// crowd lets all callers make a call at once. Those of the small case are at the leader and one follower, the others at all servers.
func (r *bodiesRun) crowd(call bodyCall) {
	servers, callers := r.Nodes, r.callers
	if !*allBacklogs {
		servers = []*harness.Node{r.Leader("main"), r.Other(r.Leader("main"))}
	}
	if call.atOne {
		servers = servers[len(servers)-1:]
	}
	defer r.watchServers()()
	var refused atomic.Int64
	var example atomic.Value
	err := atOnce(callers, func(i int) error {
		err := call.do(r, servers[i%len(servers)], i)
		if why, ok := errors.AsType[refusal](err); ok {
			refused.Add(1)
			example.Store(why)
			return nil
		}
		return err
	})
	if err != nil {
		r.t.Errorf("%s: %v", call.name, err)
	}
	if refused.Load() > 0 {
		r.t.Logf("%s: %d callers were refused: %.200s", call.name, refused.Load(), example.Load())
	}
	all := refused.Load() == int64(callers)
	switch {
	case call.tooLarge && !all:
		r.t.Errorf("%s: only %d of %d callers were refused", call.name, refused.Load(), callers)
	case all && !call.tooLarge: // the callers have slowed each other down, so the call must work for one
		r.end()
		if call.before != nil {
			call.before(r)
		}
		harness.Await(r.t, 2*time.Minute, call.name+" for one caller", func(context.Context) error { return call.do(r, servers[0], 0) })
	}
}

// watchServers ends the step when a server ends, because its callers would try again for ever.
func (r *bodiesRun) watchServers() (stop func()) {
	whole := r.ctx
	ctx, cancel := context.WithCancel(whole)
	r.ctx = ctx
	go func() {
		for !slices.ContainsFunc(r.Nodes, func(n *harness.Node) bool { return !n.Running() }) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(100 * time.Millisecond): // poll: a node has no channel for its end
			}
		}
		cancel()
	}()
	return func() {
		cancel()
		r.ctx = whole
	}
}

// checkListed fails unless each call with a body is in bodyCalls or withoutBodies.
func (r *bodiesRun) checkListed() {
	found := slices.Concat(rpcsWithBytes(r.t), r.routesWithBodies("data", r.Nodes[0].URL()+"/v1/openapi.json"),
		r.routesWithBodies("admin", "http://"+r.Nodes[0].Ops+"/api/v1/openapi.json"),
		[]string{"amqp basic.publish", "amqp basic.return", "amqp basic.deliver", "amqp basic.get-ok"}) // the protocol has no others with content
	for _, pattern := range amqpapi.Patterns() {
		if last := pattern[strings.LastIndexByte(pattern, '/')+1:]; last == "get" || last == "publish" {
			found = append(found, "management "+last)
		}
	}
	listed := slices.Concat(slices.Collect(maps.Values(withoutBodies))...)
	for _, call := range bodyCalls {
		name, _, _ := strings.Cut(call.name, ",")
		listed = append(listed, name)
	}
	for _, name := range found {
		if !slices.Contains(listed, name) {
			r.t.Errorf("%s has a body; add it to bodyCalls", name)
		}
	}
	for _, name := range listed {
		if !slices.Contains(found, name) {
			r.t.Errorf("the test does not find %s any more", name)
		}
	}
}

// rpcsWithBytes returns the methods of clients whose request or answer has a field of bytes.
func rpcsWithBytes(t *testing.T) (names []string) {
	for _, route := range methods(t) {
		seen := map[protoreflect.FullName]bool{}
		if route.rpc.ParentFile().Package() == "perdure.v1" && (hasBytes(route.rpc.Input(), seen) || hasBytes(route.rpc.Output(), seen)) {
			names = append(names, "rpc "+string(route.rpc.Name()))
		}
	}
	return slices.Compact(names)
}

func hasBytes(m protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) bool {
	if m == nil || seen[m.FullName()] {
		return false
	}
	seen[m.FullName()] = true
	for i := range m.Fields().Len() {
		if field := m.Fields().Get(i); field.Kind() == protoreflect.BytesKind || hasBytes(field.Message(), seen) {
			return true
		}
	}
	return false
}

// routesWithBodies returns the operations of an OpenAPI document that have the body of a message, or a stream of events.
func (r *bodiesRun) routesWithBodies(api, url string) (names []string) {
	var document struct {
		Paths      map[string]map[string]map[string]any
		Components map[string]map[string]any
	}
	r.check(json.Unmarshal([]byte(r.fetch(http.MethodGet, url, "")), &document))
	var has func(node any, seen map[string]bool) bool
	has = func(node any, seen map[string]bool) bool {
		if list, ok := node.([]any); ok {
			return slices.ContainsFunc(list, func(item any) bool { return has(item, seen) })
		}
		object, _ := node.(map[string]any)
		if ref, ok := object["$ref"].(string); ok && !seen[ref] {
			seen[ref] = true
			parts := strings.Split(ref, "/")
			return has(document.Components[parts[2]][parts[3]], seen)
		}
		return object["body_base64"] != nil || object["text/event-stream"] != nil || len(object) > 0 && has(slices.Collect(maps.Values(object)), seen)
	}
	for _, operations := range document.Paths {
		for _, operation := range operations {
			if has(operation, map[string]bool{}) {
				names = append(names, fmt.Sprint(api, " ", operation["operationId"]))
			}
		}
	}
	return names
}
