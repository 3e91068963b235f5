//go:build integration

package client_test

import (
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// A dead letter has reserved headers. It can still be the value of a key.
func TestDeadLetterAsLastValue(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDeadLetterAsLastValue)
}

func testDeadLetterAsLastValue(t *testing.T) {
	c := startServers(t, 1, perduretest.Realm(`realm: test
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores:
      - {name: flights, durables: [{name: work, type: shared, dead_letter: failed}]}
      - {name: failed, durables: [{name: latest, type: last-value}]}
endpoints: [{name: flights, store: flights}, {name: failed, store: failed}]
`)).Connect(t)
	latest, err := c.Subscribe(t.Context(), "failed", client.Durable("latest"))
	if err != nil {
		t.Fatal(err)
	}
	receive(t, latest) // the end of the snapshot
	if _, err := c.Tx().Publish("flights", &message.Message{Key: "LAS"}).Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := receive(t, subscribe(t, c, client.Durable("work"))).Reject("late"); err != nil {
		t.Fatal(err)
	}
	m, err := receive(t, latest).Message()
	if reason, _ := m.Header(message.HeaderReason); err != nil || reason != "late" {
		t.Errorf("the value is %+v: %v", m, err)
	}
}
