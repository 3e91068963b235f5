package importer

import (
	"errors"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

func TestFind(t *testing.T) {
	r, err := realm.Parse("", []byte(`
realm: airport
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores: [{name: flights, max_message_size: 1000}, {name: side}]
endpoints:
  - {name: arrivals, store: flights}
`))
	if err != nil {
		t.Fatal(err)
	}
	to, err := find(r, "main", "flights")
	if err != nil || *to != (Target{Cluster: "main", Store: "flights", Endpoint: "arrivals", MaxMessageSize: 1000}) {
		t.Errorf("%+v, %v", to, err)
	}
	if same, err := find(r, "", "flights"); err != nil || *same != *to {
		t.Errorf("without a cluster: %+v, %v", same, err)
	}
	for _, tc := range []struct {
		cluster, store string
		want           error
		text           string
	}{
		{"mian", "flights", client.ErrNoSuchCluster, `the realm has no cluster "mian"; did you mean "main"?`},
		{"main", "none", client.ErrNoSuchStore, `cluster "main" has no store "none"; there are: flights, side`},
		{"", "flihgts", client.ErrNoSuchStore, `the realm has no store "flihgts"; did you mean "flights"?`},
		{"main", "side", client.ErrNoSuchEndpoint, `no endpoint leads to store "side": `},
	} {
		_, err := find(r, tc.cluster, tc.store)
		if !errors.Is(err, tc.want) || !errors.Is(err, client.ErrNotFound) || !strings.HasPrefix(err.Error(), tc.text) {
			t.Errorf("%s %s: %v, want %s", tc.cluster, tc.store, err, tc.text)
		}
	}
}

func TestAmong(t *testing.T) {
	for name, want := range map[string]string{"order": `; did you mean "orders"?`, "none": "; there are: orders, flights"} {
		if got := among(name, []string{"orders", "flights"}); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}
