package client

import (
	"github.com/perdure/perdure/client/internal/clienterr"
)

// AckStored is [Tx.Ack] for messages that [Client.Browse] has read with [OfDurable]. So a program can finish chosen messages of a durable
// without receiving the others. The transaction fails with ErrConflict unless they are still pending, and the store has the same lineage.
// A subscriber may hold them meanwhile.
func (t *Tx) AckStored(messages ...Stored) *Tx {
	if t.frozen() {
		return t
	}
	for _, m := range messages {
		if m.f == nil || m.f.durable == "" {
			return t.fail(clienterr.Refusal(ErrInvalidArgument, nil, "a message to acknowledge is of no durable; browse with the option OfDurable"))
		}
		t.leased = append(t.leased, LeaseReceipt{Endpoint: m.f.endpoint, Durable: m.f.durable, ID: m.id, lineage: m.Version().Lineage})
	}
	return t
}
