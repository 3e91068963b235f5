package realm

import (
	"slices"
	"testing"
)

// A program parses a definition, changes it, and applies the result of Marshal. Only the elements that have named
// a deletion keep it, wherever they are now.
func TestMarshalKeepsNamedChoicesWithTheirElements(t *testing.T) {
	r, err := Parse("", []byte(`
realm: test
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores:
      - {name: gauges, maps: shared, durables: [{name: ring, type: shared, message_limit: 10, discard: oldest}]}
amqp: {vhosts: [{name: /, cluster: main}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	c := &r.Clusters[0]
	gauges := c.Stores[0]
	c.Stores[0] = Store{Name: "orders", Durables: []Durable{{Name: "jobs", Kind: Shared, Rules: Rules{MessageLimit: 10}}}}
	c.Stores = append(slices.Clone(c.Stores), gauges) // behind the stores of the virtual host
	document, err := Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	applied, _, err := Site{SafeDefaults: true}.Read("", document)
	if err != nil {
		t.Fatalf("%v\n%s", err, document)
	}
	for name, wantSafe := range map[string]bool{"orders": true, "gauges": false} {
		_, s := applied.Store(name)
		if s.Durables[0].DiscardRefuse != wantSafe || s.IndependentMaps != wantSafe {
			t.Errorf("store %s refuses: %v, has independent maps: %v; want %v for both\n%s", name, s.Durables[0].DiscardRefuse, s.IndependentMaps, wantSafe, document)
		}
	}
}

// A program need not list the built-in store, because the server adds it.
func TestMarshalLeavesTheBuiltinStoreToTheServer(t *testing.T) {
	jobs := Store{Name: "jobs", Durables: []Durable{{Name: "work", Kind: Shared, Rules: Rules{MaxDeliveries: 3}}}}
	document, err := Marshal(&Realm{Name: "test", Clusters: []Cluster{{Name: "main", Services: []Service{{Name: "m1", Server: "s1"}}, Stores: []Store{jobs}}}})
	if err != nil {
		t.Fatal(err)
	}
	applied, _, err := Site{SafeDefaults: true}.Read("", document)
	if err != nil {
		t.Fatal(err)
	}
	if !applied.HasBuiltinLetters() {
		t.Errorf("the server adds no built-in store to\n%s", document)
	}
}
