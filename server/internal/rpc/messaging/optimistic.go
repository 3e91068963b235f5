package messaging

import (
	"context"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/server/service"
)

// An AMQP gateway publishes single messages with a condition on its topology. The translation of such a condition takes a turn of the group,
// which would delay each message. So a stream remembers its last translation.
//
// The state machine checks all that the stream remembers, and the stream forgets it after each refusal. For example, an operator
// loads a saved state. The next transaction names the former load, and is refused. The one after it gets a new translation.
type routesCondition struct {
	lineage uint64 // that the client has named
	store   uint64
	durable uint64
	load    uint64
}

// conditionOnRoutes is keys for a transaction that virtual.Hosts.IsOptimistic accepts.
func (p *publishStream) conditionOnRoutes(ctx context.Context, c *perdurepb.Transaction_Condition, t *transaction) error {
	t.optimistic = true
	of, err := p.neighbour(ctx, c.GetEndpoint())
	if err != nil {
		return err
	}
	if last := p.lastRoutes.Load(); last != nil && last.lineage == c.GetLineage() && last.store == of.Store.ID && t.head.Load == nil {
		t.head.Load = &last.load
		t.head.Conditions = append(t.head.Conditions, &statepb.Condition{Durable: last.durable, Key: c.GetKey(), Revision: c.GetRevision()})
		return nil
	}
	var wrong error
	err = p.target.Do(ctx, func(svc *service.Core) {
		d, err := keyedDurable(of, svc, c.GetDurable())
		if err == nil {
			err = p.conditionOnKey(d, c, t)
		}
		if err == nil {
			p.lastRoutes.Store(&routesCondition{c.GetLineage(), of.Store.ID, d.ID(), svc.LastLoad()})
		}
		wrong = err
	})
	return errors.Join(err, wrong)
}
