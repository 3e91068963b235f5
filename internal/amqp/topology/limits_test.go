package topology

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// Release 0.4.0 may have stored more bindings than the router's limit allows.
func TestTopologyBeyondTheRoutersLimit(t *testing.T) {
	args := wire.NewTable(slices.Repeat([]wire.Field{{Name: "a", Value: wire.Value{Kind: wire.KindVoid}}}, 20_000)...)
	stored := Changes{QueuePrefix + "1": encode((&Queue{Name: "work"}).fields())}
	small := routing.Binding{Source: "amq.direct", Key: "old", Target: routing.Target{Name: "1"}}
	stored["b/small"] = encode(bindingFields(&small))
	deleted := Changes{}
	for i := range 150 {
		key := fmt.Sprint("b/", i)
		stored[key], deleted[key] = encode(bindingFields(&routing.Binding{Source: "amq.direct", Key: key, Args: args, Target: small.Target})), ""
	}
	top := New("/")
	top.Apply(stored)
	for key := range deleted {
		if len(top.Router().Route(nil, "amq.direct", []string{key}, "")) != 1 {
			t.Fatalf("%s has no route", key)
		}
	}
	e := top.Edit("door", func() string { return "door-1" })
	e.AddGateway("s1")
	bind := func(key string) error {
		return e.Bind(routing.Binding{Source: "amq.direct", Key: key, Target: routing.Target{Name: "work"}}, Owner{})
	}
	if _, err := e.AddConsumer("work", Consumer{ID: "door-2", Owner: Owner{"door", 1}}); err != nil {
		t.Errorf("a consumer: %v", err)
	}
	if err := bind("old"); err != nil {
		t.Errorf("a binding that exists: %v", err)
	}
	if err := bind("new"); err == nil || !strings.Contains(err.Error(), "for routing") {
		t.Errorf("a new binding: %v", err)
	}
	e.Apply(deleted)
	if err := bind("new"); err != nil {
		t.Errorf("after deletions: %v", err)
	}
}
