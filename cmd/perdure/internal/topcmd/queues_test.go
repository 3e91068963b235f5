package topcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
)

func TestTablesShowQueuesAndNoInnerStores(t *testing.T) {
	waiting := deadletter.Buffer{ID: "3", FromID: "1", ToID: "2", From: "orders", To: "parked"}
	stores := []client.StoreStats{
		{Name: "amqp", Durables: []client.DurableStats{{Name: "orders#tej7m2ec6e-2", Type: "shared"}, {Name: waiting.Name(), Type: "shared"}}},
		{Name: "amqp-topology"}, {Name: "amqp-letters"},
	}
	b, now := newBoard(), time.Now()
	take := func(stores []client.StoreStats) {
		if err := b.Take(&client.Stats{Clusters: []client.ClusterStats{{Name: "main", Leader: "s1", Stores: stores}}}, nil, now); err != nil {
			t.Fatal(err)
		}
	}
	take(stores)
	terminal, piped := b.text(200, now, false), b.text(0, now, false)
	match(t, "on a terminal", terminal, `^  orders  .* queue `, `^  orders -> parked .* dead letters `)
	match(t, "for a program", piped, `^amqp +orders#tej7m2ec6e-2 .* shared `)
	if strings.Contains(terminal+piped, "amqp-") {
		t.Errorf("a table has inner stores:\n%s%s", terminal, piped)
	}
	if n := len(b.sorted()[0].Stores); n != len(stores) {
		t.Errorf("JSON has %d stores", n)
	}
	take(stores[2:])
	match(t, "by its name", b.text(200, now, false), `^amqp-letters `)
}
