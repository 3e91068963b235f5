package amqptool

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

// namedQueues bounds the queues that a list of policies or a plan names. Their sums cover all.
const namedQueues = 20

// Policy is a policy or an operator policy.
type Policy struct {
	VHost       string          `json:"vhost"`
	Name        string          `json:"name"`
	Operator    bool            `json:"operator"`
	Pattern     string          `json:"pattern"`
	ApplyTo     string          `json:"apply_to"`
	Priority    int64           `json:"priority"`
	Definition  json.RawMessage `json:"definition" types:"object"`
	Unsupported string          `json:"unsupported,omitempty"` // an import has brought this key, so the policy sets nothing
	Queues      int             `json:"queues"`                // that it applies to
	Exchanges   int             `json:"exchanges"`
}

// PolicyList has the policies of a virtual host, the highest priority first.
type PolicyList struct {
	VHost            string   `json:"vhost"`
	DefaultQueueType string   `json:"default_queue_type"`
	Policies         []Policy `json:"policies"`
	Waiting          []string `json:"waiting"` // the queues that lack a part of their policies, with the reasons
}

// Policies lists the policies of a virtual host. It needs administer.
func Policies(ctx context.Context, c *client.Client, v realm.VirtualHost) (*PolicyList, error) {
	t, err := readTopology(ctx, c, v)
	if err != nil {
		return nil, err
	}
	lags, _ := vhost.Lags(t.Policies(), slices.Collect(t.AllQueues()))
	list := &PolicyList{VHost: v.Name, DefaultQueueType: t.DefaultQueueType(), Policies: []Policy{}, Waiting: lagTexts(lags)}
	queues, capped, exchanges := map[string]int{}, map[string]int{}, map[string]int{}
	for q := range t.AllQueues() {
		queues[q.Effect.Policy]++
		capped[q.Effect.OperatorPolicy]++
	}
	for x := range t.AllExchanges() {
		exchanges[x.Effect.Policy]++
	}
	for _, p := range t.Policies() {
		row := Policy{
			VHost: v.Name, Name: p.Name, Operator: p.Operator, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Unsupported: p.Unsupported,
			Definition: amqpview.AppendJSON(nil, wire.Nested(p.Definition)), Queues: queues[p.Name], Exchanges: exchanges[p.Name],
		}
		if p.Operator {
			row.Queues, row.Exchanges = capped[p.Name], 0
		}
		list.Policies = append(list.Policies, row)
	}
	return list, nil
}

func lagTexts(lags []vhost.Lag) []string {
	texts := []string{}
	for _, lag := range lags[:min(len(lags), namedQueues)] {
		texts = append(texts, fmt.Sprintf("queue %q: %s", lag.Queue, lag.Why))
	}
	if len(lags) > namedQueues {
		texts = append(texts, fmt.Sprintf("and %d more", len(lags)-namedQueues))
	}
	return texts
}

// PolicyChange sets or deletes a policy.
type PolicyChange struct {
	Name             string
	Operator, Delete bool
	Pattern, ApplyTo string // an empty ApplyTo is all
	Priority         int64
	Definition       json.RawMessage
	DryRun           bool
	KeepBacklog      bool // refuse a time to live that removes messages at once
}

// operation checks the change, and returns what carries it out.
func (change *PolicyChange) operation() (vhost.Operation, error) {
	if change.Delete {
		return func(e *topology.Editor) error {
			e.DeletePolicy(change.Name, change.Operator)
			return nil
		}, nil
	}
	object, err := ParseObject(string(change.Definition))
	if err != nil || len(object) == 0 {
		return nil, errors.New(`its definition must be a small JSON object with at least one key, such as {"max-length":1000}`)
	}
	definition, err := encodeValue(object, wire.MaxDepth)
	if err != nil {
		return nil, fmt.Errorf("the values of its definition: %w", err)
	}
	p := topology.Policy{
		Name: change.Name, Operator: change.Operator, Pattern: change.Pattern, ApplyTo: change.ApplyTo, Priority: change.Priority, Definition: definition.Table(),
	}
	if err := p.Prepare(); err != nil {
		return nil, err
	}
	if p.Unsupported != "" {
		return nil, fmt.Errorf("its definition cannot have %s; perdure amqp policy set --help lists the keys", p.Unsupported)
	}
	return func(e *topology.Editor) error { return e.PutPolicies(p) }, nil
}

// ChangePolicy plans a change, and carries it out unless it is a dry run. It then waits until the queues have followed. It needs administer.
func ChangePolicy(ctx context.Context, c *client.Client, v realm.VirtualHost, change PolicyChange) (*PolicyPlan, error) {
	h, err := openAsUser(ctx, c, v)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	do, err := change.operation() // only an administrator makes the server compile a pattern
	if err != nil {
		return nil, invalidf("policy %.255q: %v", change.Name, err)
	}
	plan, err := planPolicy(ctx, h, &change, do)
	if err != nil || change.DryRun {
		return plan, asInvalid(err)
	}
	if err := plan.refuseOverdue(); err != nil && change.KeepBacklog {
		return nil, err
	}
	if err := h.ChangeOrUnknown(do); err != nil {
		return nil, asInvalid(err)
	}
	if err := h.Change((*topology.Editor).DropImported); err != nil {
		plan.Warnings = append(plan.Warnings, "some exchanges may get the values of an earlier import back when they lose this policy: "+err.Error())
	}
	plan.Waiting = lagTexts(slices.DeleteFunc(h.AwaitPolicies(), func(lag vhost.Lag) bool { return !plan.concerns[lag.Queue] }))
	return plan, nil
}

// SetDefaultQueueType sets the type of new queues without x-queue-type. It needs administer.
func SetDefaultQueueType(ctx context.Context, c *client.Client, v realm.VirtualHost, kind string) error {
	h, err := openAsUser(ctx, c, v)
	if err != nil {
		return err
	}
	defer h.Close()
	return asInvalid(h.ChangeOrUnknown(func(e *topology.Editor) error { return e.SetDefaultQueueType(kind) }))
}

// asInvalid gives a refusal of the topology the form of the other errors.
func asInvalid(err error) error {
	if refusal, ok := errors.AsType[*wire.Error](err); ok && !errors.Is(err, client.ErrOutcomeUnknown) {
		return invalidf("%s", refusal.Text)
	}
	return err
}
