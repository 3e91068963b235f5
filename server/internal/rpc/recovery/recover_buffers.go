package recovery

import (
	"context"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store"
)

// No program can declare the tray of a waiting dead letter again. Its name describes it, so a recovery creates it, and the active door finds it.

// ensureTrays creates the trays of the messages between two positions. The door deletes a tray that stays empty.
// So ensureTrays returns settlements without messages, which make a transaction fail if one of the trays has gone.
func (r *recovery) ensureTrays(ctx context.Context, from, to int) (conditions []*statepb.SettleIn, _ error) {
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
			result, err := r.target.Propose(ctx, store.AppendCreateDurable(nil, &statepb.CreateDurable{
				Store: r.target.Store.ID, Name: name, Kind: uint32(durable.KindShared), Matcher: x.Matcher(), Template: realm.QueueTemplate,
			}))
			if err != nil {
				return nil, err
			}
			conditions = append(conditions, &statepb.SettleIn{Durable: result.Durable, Strict: true})
		}
	}
	return conditions, nil
}
