package client

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// MaxPurged is how many ids one call of [Admin.PurgeMessages] takes.
const MaxPurged = 10_000

// Selection names the messages that [Admin.PurgeMessages] deletes.
type Selection struct {
	IDs []message.ID // at least one
	// Lineage is that of [Stored.Version]. If the store was restored since, the call
	// deletes nothing, and the error is ErrEpochChanged. 0 stands for the lineage that the store has now.
	Lineage uint64
	// DryRun only counts the messages.
	DryRun bool
}

// Purged is the result of [Admin.PurgeMessages].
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
func (a *Admin) PurgeMessages(ctx context.Context, store, durable string, which Selection) (Purged, error) {
	switch n := len(which.IDs); {
	case durable == "":
		return Purged{}, refusal(ErrInvalidName, nil, "the name of the durable is empty")
	case n == 0 || n > MaxPurged:
		return Purged{}, refusal(ErrInvalidArgument, nil, "the call names %d messages; name 1 to %d", n, MaxPurged)
	}
	return a.purgeMessages(ctx, store, durable, which)
}

// PurgeStoreMessages is [Admin.PurgeMessages] for a whole store: for all its durables, its retention and the backlogs of its links.
// It does not read the messages, so it also deletes those that an ErrCorrupt names. It takes any number of ids, and
// needs several steps for many.
func (a *Admin) PurgeStoreMessages(ctx context.Context, store string, which Selection) (Purged, error) {
	if len(which.IDs) == 0 {
		return Purged{}, refusal(ErrInvalidArgument, nil, "the call names no message")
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
func (a *Admin) purgeMessages(ctx context.Context, store, durable string, which Selection) (Purged, error) {
	m := &perdurepb.PurgeMessagesRequest{Store: store, Durable: durable, WholeStore: durable == "", Lineage: which.Lineage, DryRun: true}
	for _, id := range which.IDs {
		m.Ids = append(m.Ids, uint64(id))
	}
	call := rpc(perdurepb.AdminClient.PurgeMessages, m)
	if which.DryRun || m.Lineage == 0 { // without a lineage, a repeated call could cross a restore
		r, err := ask(ctx, a.c.router, "purge messages", reads, call)
		if which.DryRun || err != nil {
			return Purged{r.GetMessages(), r.GetLineage()}, err
		}
		m.Lineage = r.GetLineage()
	}
	m.DryRun = false
	r, err := ask(ctx, a.c.router, "purge messages", repeats, call)
	return Purged{r.GetMessages(), r.GetLineage()}, err
}
