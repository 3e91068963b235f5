package admin

import (
	"context"
	"crypto/rand"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// MoveStep names messages that leave one queue of a virtual host for another one.
type MoveStep struct {
	Store, From, To string       // From and To are the durables of the queues
	IDs             []message.ID // 1 to 2,048, ascending
	Lineage         uint64       // of [Stored.Version]
	Copies          []byte       // a batch with the message that To gets for each id
	Entry           string       // the key of To in the topology
	Revision        message.ID   // that this key must have
}

// MoveCounts is the result of [Client.MoveMessages]. The other messages of the step had left the queue before.
type MoveCounts struct {
	Moved  uint64
	Held   uint64 // they stay, because consumers hold them
	NoRoom uint64 // they stay, because they would pass a limit of the target
	Full   string // all others stay, because the store has no room for this reason; fewer may fit
}

// MoveMessages is for gateways; applications can ignore it.
//
// It carries out one step of perdure amqp move. Programs move messages with a [Tx].
//
// The counts are exact although an answer was lost. With an error, Moved has the messages that have moved for certain.
// After ErrConflict, read the entry again, and repeat the step.
func (a *Client) MoveMessages(ctx context.Context, step MoveStep) (MoveCounts, error) {
	m := &perdurepb.MoveMessagesRequest{
		Store: step.Store, Durable: step.From, To: step.To, Lineage: step.Lineage, Batch: step.Copies, Entry: step.Entry, Revision: uint64(step.Revision),
	}
	for _, id := range step.IDs {
		m.Ids = append(m.Ids, uint64(id))
	}
	var counts MoveCounts
	for {
		m.Key = make([]byte, 16)
		_, _ = rand.Read(m.Key) // it never fails
		r, err := route.Ask(ctx, a.router, "move messages", route.Repeats, route.RPC(perdurepb.AdminClient.MoveMessages, m))
		counts = MoveCounts{counts.Moved + r.GetMoved(), r.GetHeld(), r.GetNoRoom(), r.GetFull()}
		if err != nil || !r.GetRepeated() {
			return counts, err
		}
	}
}
