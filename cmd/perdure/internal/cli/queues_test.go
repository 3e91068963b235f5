package cli

import (
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/storename"
)

func TestQueuesKeepTheirNames(t *testing.T) {
	const id = "tej7m2ec6e-2"
	for want, durable := range map[string]string{
		"_a":        queuename.Durable("_a", id),
		"a#b":       queuename.Durable("a#b", id),
		"_a -> a#b": deadletter.Buffer{ID: id, From: "_a", To: "a#b"}.Name(),
	} {
		if got, _ := PlainDurable(storename.Messages, durable); got != want {
			t.Errorf("a terminal shows %s as %q, want %q", durable, got, want)
		}
	}
}

func TestDeletionNamesQueues(t *testing.T) {
	held := HeldMessages{Messages: 2, Dynamic: []client.HeldDurable{{Name: "jobs#tej7m2ec6e-2", Pending: 2}}}
	for path, name := range map[string]string{
		"clusters[main].stores[amqp]":        "jobs",
		"clusters[main].stores[amqp.a[1].b]": "jobs",
		"clusters[main].stores[orders]":      "jobs#tej7m2ec6e-2",
	} {
		want := "deletes 2 messages; with it the dynamic durable " + name + " (2 pending)"
		if got := (Deletion{path, held}).Effect(); got != want {
			t.Errorf("%s: %s; want %s", path, got, want)
		}
	}
	if held.Dynamic[0].Name != "jobs#tej7m2ec6e-2" {
		t.Errorf("the text has changed the name for JSON to %s", held.Dynamic[0].Name)
	}
}
