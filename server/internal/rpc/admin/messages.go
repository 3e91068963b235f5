package admin

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// maxPurged bounds the ids of one PurgeMessages. Its turn then takes about as long as a piece of a Purge.
const maxPurged = 10_000

// PurgeMessages implements perdurepb.AdminServer.
func (adm *Admin) PurgeMessages(ctx context.Context, m *perdurepb.PurgeMessagesRequest) (*perdurepb.PurgeMessagesResponse, error) {
	ids := slices.Compact(slices.Sorted(slices.Values(m.GetIds())))
	switch {
	case len(ids) == 0 || len(ids) > maxPurged:
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the request names %d messages; name 1 to %d", len(ids), maxPurged)
	case ids[0] == 0:
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "0 is not the id of a message; ids begin with 1")
	case m.GetWholeStore() && m.GetDurable() != "":
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the request names a durable and the whole store; name one of them")
	case m.GetLineage() == 0 && !m.GetDryRun():
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the request has no lineage; take it from BrowseOpened, or from a dry run")
	}
	t, err := adm.Finder.StoreTarget(ctx, "", m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	r := &perdurepb.PurgeMessagesResponse{}
	err = adm.purgeMessages(ctx, t, m, ids, r)
	if r.Messages > 0 && !m.GetDryRun() {
		adm.notePurge(ctx, t, m.GetDurable(), ids[len(ids)-1], r.Messages)
	}
	if err != nil {
		return nil, t.Fault(err)
	}
	return r, nil
}

// purgeMessages deletes the messages with ascending ids, and counts them in r. A load, a rewind or a new
// definition can come between the look and the command. Then it looks again.
func (adm *Admin) purgeMessages(ctx context.Context, t *route.Target, m *perdurepb.PurgeMessagesRequest, ids []uint64, r *perdurepb.PurgeMessagesResponse) error {
	for {
		found, err := selectMessages(ctx, t, m, ids, r)
		switch {
		case err != nil:
			return err
		case found.Messages == 0:
			return nil
		case m.GetDryRun():
			r.Messages = found.Messages
			return nil
		}
		done, err := submit.One[store.Result](ctx, t.Service.Group, found.AppendPurge(nil))
		if err != nil {
			return err
		}
		if done.Code != store.OK && done.Code != store.Conflict {
			return fault.OfResult(done)
		}
		if m.GetWholeStore() { // further durables may have them, so look again
			if done.Last > 0 {
				r.Messages = max(r.Messages, found.Messages)
			}
		} else if r.Messages += done.Last; done.Last == found.Messages {
			return nil
		}
	}
}

// selectMessages finds the messages in the durable of the request, or in the whole store. It sets the lineage of r.
func selectMessages(
	ctx context.Context, t *route.Target, m *perdurepb.PurgeMessagesRequest, ids []uint64, r *perdurepb.PurgeMessagesResponse,
) (store.Selection, error) {
	var found store.Selection
	var refused, err error
	check := func(svc *service.Core, selected store.Selection) {
		st, ok := svc.Store(t.Store.ID)
		if !ok {
			refused = fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s does not have store %s yet, or not any more; try again", t.Cluster.Name, t.Store.Name)
			return
		}
		r.Lineage, found = t.StoreLineage(svc), selected
		switch last := message.ID(ids[len(ids)-1]); {
		case m.GetLineage() != 0 && m.GetLineage() != r.Lineage:
			refused = fault.Newf(perdurepb.Reason_REASON_EPOCH_CHANGED, "the ids may name other messages now: a saved state was loaded into store %s, or they are from another store; browse again", t.Store.Name)
		case last > st.LastID(): // a repeated call could delete a message that is published meanwhile
			refused = fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "store %s has no message %v yet; its last one is %v", t.Store.Name, last, st.LastID())
		case found.Replayed != 0:
			refused = fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "durable %s was rewound, and its replay has not reached message %v yet; try again", m.GetDurable(), found.Replayed)
		}
	}
	if m.GetWholeStore() {
		err = t.Do(ctx, func(svc *service.Core) { check(svc, svc.SelectAll(t.Store.ID, ids)) })
	} else {
		err = onDurable(ctx, t, m.GetDurable(), func(svc *service.Core, d store.Durable) { check(svc, svc.Select(d, ids)) })
	}
	if err != nil {
		return store.Selection{}, err
	}
	return found, refused
}
