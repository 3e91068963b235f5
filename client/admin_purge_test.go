package client_test

import (
	"fmt"
	"testing"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// The server purges so many keys in pieces. The answer counts all of them, and later keys stay.
func TestLargePurge(t *testing.T) {
	t.Parallel()
	c := perduretest.Start(t, perduretest.Realm(`realm: test
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores: [{name: flights, durables: [{name: latest, type: last-value}]}]
endpoints: [{name: flights, store: flights}]
`)).Connect(t)
	p, err := c.Publisher(t.Context(), "flights")
	if err != nil {
		t.Fatal(err)
	}
	const keys, purged = 8500, 8400
	for i := range keys {
		p.PublishAsync(t.Context(), &message.Message{Key: fmt.Sprint(i)})
	}
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	s, err := c.Admin().Store(t.Context(), "flights")
	if err != nil {
		t.Fatal(err)
	}
	n, err := c.Admin().PurgeDurable(t.Context(), "flights", "latest", s.LastID-(keys-purged))
	if err != nil || n != purged {
		t.Fatalf("%d keys were purged, want %d: %v", n, purged, err)
	}
	if d, err := c.Admin().Durable(t.Context(), "flights", "latest"); err != nil || d.Pending != keys-purged {
		t.Errorf("the durable is %+v: %v", d, err)
	}
}
