package queuename

import "testing"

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

// The sweeper would never delete a durable whose id Split rejects.
func TestSplitAcceptsTheIDsOfAllGateways(t *testing.T) {
	for _, random := range []uint64{0, 1 << 63, 1<<64 - 1} {
		gateway := GatewayID(random)
		id := ID(gateway, "z9")
		durable := Durable("_a", id)
		if IDOf(durable) != id || GatewayOf(id) != gateway || StemOf(durable) != Stem("_a") {
			t.Errorf("%s has the stem %q and the id %q", durable, StemOf(durable), IDOf(durable))
		}
	}
}
