package httpapi

import (
	"context"
	"encoding/json"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

const (
	deletePolicyParams = "vhost policy! operator dry_run"
	setPolicyParams    = "vhost policy! pattern! definition! apply_to priority operator dry_run"
)

// topologyEntryBytes is about what a copy of a topology takes for a queue, an exchange or a binding, beside its text.
const topologyEntryBytes = 1 << 10

// hostWithRoom is virtualHost for a request that makes copies of the topology. It holds their memory, but only for an administrator.
func (c *call) hostWithRoom(ctx context.Context, copies int64) (realm.VirtualHost, error) {
	v, err := c.virtualHost()
	if err != nil {
		return v, err
	}
	messages, topology, _ := v.Stores()
	if err := c.api.server.PermitStore(c.who, messages); err != nil {
		return v, c.refused(err)
	}
	size, err := topologyBytes(ctx, c.admin, topology)
	if err != nil {
		return v, err
	}
	return v, c.held.Hold(ctx, c.held.Held()+copies*size)
}

// topologyBytes estimates a copy of the topology in a store, without reading it.
func topologyBytes(ctx context.Context, admin *admin.Client, store string) (int64, error) {
	d, err := admin.Durable(ctx, store, realm.TopologyDurable)
	if err != nil {
		return 0, err
	}
	return int64(d.Pending*topologyEntryBytes + d.Bytes), nil
}

func listPolicies(ctx context.Context, c *call) (*amqptool.PolicyList, error) {
	v, err := c.hostWithRoom(ctx, 1)
	if err != nil {
		return nil, err
	}
	return amqptool.Policies(ctx, c.client, v)
}

func setPolicy(ctx context.Context, c *call) (*amqptool.PolicyPlan, error) {
	if c.Text("pattern") == "" { // a script with an unset variable would change all queues
		return nil, httpjson.Invalid("the parameter pattern is empty; give .* for all names")
	}
	definition, err := json.Marshal(httpjson.Value[map[string]any](c.Params, "definition"))
	if err != nil {
		return nil, err
	}
	return c.changePolicy(ctx, amqptool.PolicyChange{
		Pattern: c.Text("pattern"), ApplyTo: c.Text("apply_to"), Priority: int64(httpjson.Value[int](c.Params, "priority")), Definition: definition,
	})
}

func deletePolicy(ctx context.Context, c *call) (*amqptool.PolicyPlan, error) {
	return c.changePolicy(ctx, amqptool.PolicyChange{Delete: true})
}

func (c *call) changePolicy(ctx context.Context, change amqptool.PolicyChange) (*amqptool.PolicyPlan, error) {
	v, err := c.hostWithRoom(ctx, 2)
	if err != nil {
		return nil, err
	}
	change.Name, change.Operator, change.DryRun = c.Text("policy"), c.Flag("operator"), c.Flag("dry_run")
	return amqptool.ChangePolicy(ctx, c.client, v, change)
}

func setQueueType(ctx context.Context, c *call) (nothing, error) {
	v, err := c.hostWithRoom(ctx, 1)
	if err != nil {
		return nothing{}, err
	}
	return nothing{}, amqptool.SetDefaultQueueType(ctx, c.client, v, c.Text("queue_type"))
}
