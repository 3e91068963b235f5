package opscmd

import (
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

func TestSharingMaps(t *testing.T) {
	definition := &realm.Realm{Clusters: []realm.Cluster{{Stores: []realm.Store{
		{Name: "shared", Durables: []realm.Durable{{Name: "by-item", Rules: realm.Rules{Key: "item"}}}}, {Name: "independent", IndependentMaps: true},
	}}}}
	stock := client.DurableStatus{Name: "stock", Type: "map", Matcher: `{"of":"stock"}`}
	for _, c := range []struct {
		store  string
		other  client.DurableStatus
		shares bool
	}{
		{"shared", client.DurableStatus{Name: "price", Type: "map"}, true},
		{"shared", client.DurableStatus{Name: "price", Type: "map", Matcher: stock.Matcher}, true},
		{"shared", client.DurableStatus{Name: "price", Type: "map", Matcher: `{"of":"price"}`}, false},
		{"shared", client.DurableStatus{Name: "by-item", Type: "map"}, false},
		{"shared", client.DurableStatus{Name: "latest", Type: "last-value"}, false},
		{"independent", client.DurableStatus{Name: "price", Type: "map"}, false},
	} {
		first, _ := sharingMaps(definition, c.store, []client.DurableStatus{stock, c.other})
		if (first != "") != c.shares {
			t.Errorf("store %s with %+v: sharing should be %v", c.store, c.other, c.shares)
		}
	}
}
