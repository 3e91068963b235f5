package storename

import (
	"slices"
	"strings"
	"testing"
)

// Stored data has these names, so they never change.
func TestNames(t *testing.T) {
	long := strings.Repeat("x", 200)
	for host, suffix := range map[string]string{"/": "", "shop": ".shop", long[1:]: "." + long[1:], long: "." + long[1:] + "~aa20c23e32018340"} {
		messages, topology, letters := Of(host)
		for got, want := range map[string]string{messages: "amqp", topology: "amqp-topology", letters: "amqp-letters"} {
			if got != want+suffix || !MayBeVirtual(got) || MayHaveQueues(got) != (got == messages) {
				t.Errorf("virtual host %s has the store %s", host, got)
			}
		}
	}
}

func TestOuter(t *testing.T) {
	all := []string{"amqp-letters.own", "amqp-topology.own"}
	for _, name := range []string{"/", "shop"} {
		messages, topology, letters := Of(name)
		all = append(all, messages, topology, letters)
	}
	if got := Outer(all); !slices.Equal(got, []string{"amqp-letters.own", "amqp-topology.own", "amqp", "amqp.shop"}) {
		t.Errorf("got %q", got)
	}
}
