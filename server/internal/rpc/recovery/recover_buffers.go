package recovery

import (
	"context"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store"
)

// No program can declare a dead-letter buffer again. Its name describes it, so the recovery creates it, and the active gateway finds it.

// ensureBuffers creates the buffers of the messages between two positions. The gateway deletes a buffer that stays empty.
// So ensureBuffers returns settlements without messages, which make a transaction fail if one of the buffers has gone.
func (r *recoverCall) ensureBuffers(ctx context.Context, from, to int) (conditions []*statepb.SettleIn, _ error) {
	if !r.virtual {
		return nil, nil
	}
	made := map[string]bool{}
	for _, m := range r.request.GetMessages()[from:to] {
		for _, name := range m.GetDurables() {
			x, ok := deadletter.Parse(name)
			if !ok || made[name] {
				continue
			}
			made[name] = true
			result, err := r.leader.Propose(ctx, store.AppendCreateDurable(nil, &statepb.CreateDurable{
				Store: r.leader.Store.ID, Name: name, Kind: uint32(durable.KindShared), Matcher: x.Matcher(), Template: realm.QueueTemplate,
			}))
			if err != nil {
				return nil, err
			}
			conditions = append(conditions, &statepb.SettleIn{Durable: result.Durable, Strict: true})
		}
	}
	return conditions, nil
}
