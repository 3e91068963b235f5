package topcmd

import (
	"testing"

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
		if got, _ := forPeople(storename.Messages, durable, "shared"); got != want {
			t.Errorf("a terminal shows %s as %q, want %q", durable, got, want)
		}
	}
}
