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
