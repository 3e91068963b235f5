package recovery

import (
	"cmp"
	"context"
	"time"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// The leader checks so often, with such pauses, whether the dead letters of a transaction have arrived.
const deadLetterPolls, deadLetterPause = 500, 10 * time.Millisecond

// awaitDeadLetters waits until the dead letters of a transaction have arrived, so that the next filter counts them. If they are late,
// their sources get no further expired messages, and their queues no messages. firsts has the first id of each batch.
func (tx *transaction) awaitDeadLetters(ctx context.Context, firsts []message.ID) error {
	var targets []string
	var limit deadLetterLimit
	for _, p := range tx.batches {
		for _, d := range p.expired {
			targets, limit = addSorted(targets, deadLetterLabel(d.name, tx.virtual)), d.deadLetterLimits[0]
			for i := 0; tx.virtual && i < len(d.deadLetterLimits); i++ {
				targets = addSorted(targets, d.deadLetterLimits[i].label)
			}
		}
	}
	if len(targets) == 0 {
		return nil
	}
	var last message.ID // in the dead-letter store, when all messages had left their durables
	for range deadLetterPolls {
		arrived := false
		err := tx.onStore(ctx, func(svc *service.Service, _ store.Store) {
			arrived = tx.expiredHaveLeft(svc, firsts)
			if letters, ok := svc.Store(limit.deadLetterStore); ok && arrived {
				last = cmp.Or(last, letters.LastID())
				pending, ok := svc.DurableByName(limit.deadLetterStore, realm.LettersDurable)
				arrived = !ok || uint64(last) <= limit.lastID || !pending.Pending().Overlaps(message.ID(limit.lastID)+1, last)
			}
		})
		if err != nil || arrived {
			return err
		}
		if !process.Pause(ctx, deadLetterPause) {
			return context.Cause(ctx)
		}
	}
	for _, target := range targets {
		tx.full[target], tx.fullAfter[target] = true, true
	}
	tx.response.Full = addSorted(tx.response.Full, targets...)
	return nil
}

// expiredHaveLeft reports whether the expired messages of a transaction have left their durables.
func (tx *transaction) expiredHaveLeft(svc *service.Service, firsts []message.ID) bool {
	for i, p := range tx.batches {
		for durable, m := range p.expired {
			if d, ok := svc.Durable(durable); ok && d.Pending().Contains(firsts[i]+message.ID(m.at)) {
				return false
			}
		}
	}
	return true
}
