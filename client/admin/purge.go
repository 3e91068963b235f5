package admin

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// MaxPurged is how many ids one call of [Client.PurgeMessages] takes.
const MaxPurged = 10_000

// Selection names the messages that [Client.PurgeMessages] deletes.
type Selection struct {
	IDs []message.ID // at least one
	// Lineage is that of [Stored.Version]. If the store was restored since, the call
	// deletes nothing, and the error is ErrEpochChanged. 0 stands for the lineage that the store has now.
	Lineage uint64
	// DryRun only counts the messages.
	DryRun bool
}

// Purged is the result of [Client.PurgeMessages].
type Purged struct {
	// Messages is how many of the messages the durable had. It is too low if an answer was lost, and the
	// client has repeated the call.
	Messages uint64
	Lineage  uint64 // of the store
}

// PurgeMessages deletes single messages of a durable for good, all in one step. Other durables keep them.
// A subscriber that has already received one of them can still acknowledge it. In a last-value or map durable,
// the call deletes the keys whose present values have these ids.
//
// It skips messages that the durable does not have, so it may be repeated. If the store has not assigned
// one of the ids yet, the error is ErrInvalidArgument.
func (a *Client) PurgeMessages(ctx context.Context, store, durable string, which Selection) (Purged, error) {
	switch n := len(which.IDs); {
	case durable == "":
		return Purged{}, clienterr.Refusal(client.ErrInvalidName, nil, "the name of the durable is empty")
	case n == 0 || n > MaxPurged:
		return Purged{}, clienterr.Refusal(client.ErrInvalidArgument, nil, "the call names %d messages; name 1 to %d", n, MaxPurged)
	}
	return a.purgeMessages(ctx, store, durable, which)
}

// PurgeStoreMessages is [Client.PurgeMessages] for a whole store: for all its durables, its retention and the backlogs of its links.
// It does not read the messages, so it also deletes those that an ErrCorrupt names. It takes any number of ids, and
// needs several steps for many.
func (a *Client) PurgeStoreMessages(ctx context.Context, store string, which Selection) (Purged, error) {
	if len(which.IDs) == 0 {
		return Purged{}, clienterr.Refusal(client.ErrInvalidArgument, nil, "the call names no message")
	}
	all := Purged{Lineage: which.Lineage}
	for ids := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(which.IDs))), MaxPurged) {
		some, err := a.purgeMessages(ctx, store, "", Selection{IDs: ids, Lineage: all.Lineage, DryRun: which.DryRun})
		if err != nil {
			return all, err
		}
		all = Purged{all.Messages + some.Messages, some.Lineage}
	}
	return all, nil
}

// purgeMessages deletes messages from a durable, or without one from the whole store.
func (a *Client) purgeMessages(ctx context.Context, store, durable string, which Selection) (Purged, error) {
	m := &perdurepb.PurgeMessagesRequest{Store: store, Durable: durable, WholeStore: durable == "", Lineage: which.Lineage, DryRun: true}
	for _, id := range which.IDs {
		m.Ids = append(m.Ids, uint64(id))
	}
	call := route.RPC(perdurepb.AdminClient.PurgeMessages, m)
	if which.DryRun || m.Lineage == 0 { // without a lineage, a repeated call could cross a restore
		r, err := route.Ask(ctx, a.router, "purge messages", route.Reads, call)
		if which.DryRun || err != nil {
			return Purged{r.GetMessages(), r.GetLineage()}, err
		}
		m.Lineage = r.GetLineage()
	}
	m.DryRun = false
	r, err := route.Ask(ctx, a.router, "purge messages", route.Repeats, call)
	return Purged{r.GetMessages(), r.GetLineage()}, err
}

// PurgeDurable deletes messages of a durable for good: those up to an id, or with 0 all that it has
// now. The durable itself stays, and other durables keep the messages. PurgeDurable returns how many
// it has deleted. With the rule spare_held, the messages stay that subscribers hold.
func (a *Client) PurgeDurable(ctx context.Context, store, name string, last message.ID) (uint64, error) {
	if name == "" {
		return 0, clienterr.Refusal(client.ErrInvalidName, nil, "the name of the durable is empty")
	}
	return a.purge(ctx, store, name, last)
}

// PurgeStore deletes messages of all durables of a store for good, and those that the store retains:
// up to an id, or with 0 all that it has now. It returns how many there were.
func (a *Client) PurgeStore(ctx context.Context, store string, last message.ID) (uint64, error) {
	return a.purge(ctx, store, "", last)
}

func (a *Client) purge(ctx context.Context, store, durable string, last message.ID) (uint64, error) {
	if last == 0 {
		// So that a repeated call does not delete messages that were published since the first.
		s, err := a.Store(ctx, store)
		if err != nil {
			return 0, err
		}
		if last = s.LastID; last == 0 {
			return 0, nil
		}
	}
	r, err := route.Ask(ctx, a.router, "purge", route.Repeats,
		route.RPC(perdurepb.AdminClient.Purge, &perdurepb.PurgeRequest{Store: store, Durable: durable, LastId: uint64(last)}))
	return r.GetMessages(), err
}
