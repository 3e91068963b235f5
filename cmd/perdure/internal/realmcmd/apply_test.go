package realmcmd

import (
	"errors"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

const lossesRealm = `
realm: r
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores:
      - name: orders
        durables: [{name: billing, type: standard}]
      - name: notes
`

func lossesStatus() *client.Status {
	return &client.Status{Clusters: []client.ClusterStatus{{
		Name: "main", Leader: "s1",
		Services: []client.ServiceStatus{{Name: "main-1", Server: "s1", State: "leader", StateHash: "ab"}},
		Stores: []client.StoreStatus{
			{Name: "orders", Messages: 5000, Durables: []client.DurableStatus{{Name: "billing", Pending: 4000}, {Name: "x", Pending: 30}, {Name: "y"}}},
			{Name: "notes"},
		},
	}}}
}

func TestRefusal(t *testing.T) {
	gone := client.Change{Action: "delete", Path: "clusters[main].stores[orders]", Destroys: true}
	o := &Impact{Plan: &client.Plan{Changes: []client.Change{{Action: "create", Path: "x"}, gone}}, holds: map[string]cli.HeldMessages{gone.Path: {}}}
	if err := o.refusal("f"); err != nil {
		t.Errorf("nothing is lost: %v", err)
	}
	o.holds[gone.Path] = cli.HeldMessages{Pending: 1}
	if c := cli.Describe(o.refusal("f")); c.Reason != "WOULD_DELETE" || c.Retryable || len(c.Deletes) != 1 || c.Deletes[0].Pending != 1 {
		t.Errorf("%+v", c)
	}
	o.holds[gone.Path] = cli.HeldMessages{Unknown: "cluster main has no leader"}
	var refused *cli.WouldDelete
	if err := o.refusal("f"); !errors.As(err, &refused) || !cli.Describe(err).Retryable || !strings.Contains(err.Error(), "f may delete messages") {
		t.Errorf("%v", err)
	}
}
