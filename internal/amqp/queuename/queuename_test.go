package queuename

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/realm"
)

func TestSplit(t *testing.T) {
	const id = "tej7m2ec6e-2"
	for _, name := range []string{"orders", "_own", "a#b-c", "a#" + id} {
		durable := Durable(name, id)
		if queue, got := Split(durable); queue != name || got != id || !Of(name)(durable) || Of("a")(durable) {
			t.Errorf("%s gives %q and %q", durable, queue, got)
		}
	}
	for _, durable := range []string{"", "orders", "a#b-c", id, "a#tej7m2ec6e-"} {
		if queue, got := Split(durable); queue+got != "" {
			t.Errorf("%s gives %q and %q", durable, queue, got)
		}
	}
}

func TestOuter(t *testing.T) {
	all := []string{"amqp-letters.own", "amqp-topology.own"}
	for _, name := range []string{"/", "shop"} {
		messages, topology, letters := realm.VirtualHost{Name: name}.Stores()
		all = append(all, messages, topology, letters)
	}
	if got := Outer(all); !slices.Equal(got, []string{"amqp-letters.own", "amqp-topology.own", "amqp", "amqp.shop"}) {
		t.Errorf("got %q", got)
	}
}
