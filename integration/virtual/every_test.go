//go:build unix

package virtual

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/testtier"
)

var program = flag.String("program", "", "file of the program of release 0.4.0, to run the server in place of this version")

// atOnce is how many calls are under test at a time. Each has a virtual host of its own, and mostly waits.
const atOnce = 12

func TestMain(m *testing.M) { harness.Main(m) }

// call is an RPC or a route.
type call struct {
	method    protoreflect.MethodDescriptor // nil for a route
	verb, url string
}

// namesObjects reports whether the call has a place for the name of a store, an endpoint or a durable.
func (c call) namesObjects() bool {
	return slices.ContainsFunc([]string{"store", "stores", "endpoint", "durable", "open"}, func(name string) bool {
		return strings.Contains(c.url, "{"+name+"}") || c.method != nil && c.method.Input().Fields().ByName(protoreflect.Name(name)) != nil
	})
}

func rpcs() map[string]call {
	all := map[string]call{}
	protoregistry.GlobalFiles.RangeFilesByPackage("perdure.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				all[string(methods.Get(j).Name())] = call{method: methods.Get(j)}
			}
		}
		return true
	})
	return all
}

// routes returns the routes of an API that may change something.
func routes(t *testing.T, api, server, prefix string) map[string]call {
	var document struct {
		Paths map[string]map[string]struct{ OperationID string }
	}
	text, err := ask(t.Context(), "GET", server+prefix+"/openapi.json", "")
	if err = cmp.Or(err, json.Unmarshal(text, &document)); err != nil {
		t.Fatal(err)
	}
	all := map[string]call{}
	for path, operations := range document.Paths {
		for verb, o := range operations {
			if verb != "get" {
				path = strings.ReplaceAll(path, "{map}", "{durable}")
				all[api+"."+o.OperationID] = call{verb: strings.ToUpper(verb), url: server + prefix + strings.TrimPrefix(path, prefix)}
			}
		}
	}
	return all
}

func demandDecisions(t *testing.T, calls map[string]call) {
	for name, c := range calls {
		if _, decided := decisions[name]; !decided && (c.namesObjects() || !slices.Contains(strings.Fields(elsewhere), name)) {
			t.Errorf("%s has no decision; say in server/internal/control/vhosts what it means in a virtual host, and add it to decisions_test.go", name)
		}
	}
}

func TestEveryRPCHasADecision(t *testing.T) { demandDecisions(t, rpcs()) }

func TestEveryCall(t *testing.T) {
	testtier.Long(t)
	f := harness.New(t, 1)
	n := f.Nodes[0]
	n.Program = *program
	f.ServeHTTP()
	f.ServeAMQP()
	f.StartAll()
	names := slices.Sorted(maps.Keys(decisions))
	definition := `realm: test
clusters:
  - name: main
    durability: async
    services: [{name: main-1, server: ` + n.Name + `}]
    stores: [{name: failed}, {name: orders, durables: [{name: work, type: shared, dead_letter: failed}]}]
amqp:
  vhosts:
`
	for i := range names {
		definition += fmt.Sprintf("    - {name: v%d, cluster: main}\n", i)
	}
	f.Apply(definition)
	calls := rpcs()
	maps.Copy(calls, routes(t, "admin", "http://"+n.Ops, "/api/v1"))
	maps.Copy(calls, routes(t, "data", n.URL(), "/v1"))
	demandDecisions(t, calls)

	s, room := server{f, n, f.Client(), f.Conn(n)}, make(chan struct{}, atOnce)
	var running sync.WaitGroup
	for i, name := range names {
		c, exists := calls[strings.Fields(name)[0]]
		if !exists {
			t.Errorf("there is no call %s", name)
			continue
		}
		room <- struct{}{}
		running.Go(func() {
			t.Run(name, func(t *testing.T) { try(s.open(t, fmt.Sprint("v", i)), c, decisions[name]) })
			<-room
		})
	}
	running.Wait()
}

// try puts a call to each object of a virtual host.
func try(h *host, c call, d decision) {
	outcomes := strings.ReplaceAll(d.outcomes, " ", "")
	if *program == "" { // release 0.4.0 has no delayed exchange
		outcomes += string(outcomes[ofBuffer])
	}
	for i, want := range outcomes {
		what := objects[i]
		h.what = what
		if h.objects()[i].durable == deadletter.DelayedName {
			h.delayOne()
		}
		h.fill()
		o := h.objects()[i]
		if c.method == nil && d.call == nil && !strings.Contains(c.url, "{durable}") {
			o.durable = ""
		}
		err := h.put(c, d, o)
		got := outcomeOf(h, err)
		if got == works && want == purges {
			got = purges
			h.forget(o)
		}
		if got != want {
			h.t.Errorf("%s: the outcome is %c, and the decision %c: %v", what, got, want, err)
		}
		if err == nil && d.undo != nil {
			h.must(d.undo(h, o))
		}
		h.audit()
	}
}

func outcomeOf(h *host, err error) rune {
	switch {
	case err == nil:
		return works
	case strings.Contains(err.Error(), "virtual host "+h.name) && strings.Contains(err.Error(), "perdure "):
		return refused
	}
	return fails
}
