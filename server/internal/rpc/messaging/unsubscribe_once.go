package messaging

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// A caller deletes a durable by its name, and repeats the call if the answer is lost. Meanwhile another program may have
// created a new durable of that name. An idempotency key protects the new one: all calls under one key delete at most one id.
//
// Before the leader deletes, it records the id in the log, as the checksum of an empty transaction with a publish key. For example,
// the first call finds id 7, and records it. A repeat that finds 7 completes the deletion. A repeat that finds 8 or nothing
// knows that 7 is gone, and succeeds without a change.
//
// A move or a load of the store gives its durables other ids. So a second record says for which load the first one holds.

// UnsubscribeOnce implements perdurepb.AdminServer.
func (msg *Messaging) UnsubscribeOnce(ctx context.Context, m *perdurepb.UnsubscribeOnceRequest) (*perdurepb.UnsubscribeResponse, error) {
	if n := len(m.GetKey()); n == 0 || n > maxPublishKey {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the idempotency key has %d bytes; give 1 to %d", n, maxPublishKey)
	}
	t, err := msg.Finder.FreshTarget(ctx, m.GetEndpoint(), 0)
	if err != nil {
		return nil, fault.Of(err)
	}
	id, err := keyedDeletion{t, m}.choose(ctx)
	if err != nil {
		return nil, t.Fault(err)
	}
	if id == 0 {
		return &perdurepb.UnsubscribeResponse{}, nil
	}
	// Without a name, only this id can be deleted.
	return unsubscribe(ctx, t, &perdurepb.UnsubscribeRequest{Endpoint: m.GetEndpoint(), DurableId: id, Process: m.GetProcess(), Holders: m.GetHolders()})
}

// keyedDeletion is one call of UnsubscribeOnce.
type keyedDeletion struct {
	target  *route.Target
	request *perdurepb.UnsubscribeOnceRequest
}

// choose returns the id of the durable to delete, or 0 if the durable of the first call is gone.
func (k keyedDeletion) choose(ctx context.Context) (id uint64, _ error) {
	t, name := k.target, k.request.GetDurable()
	var load string
	if err := t.Do(ctx, func(svc *service.Core) {
		load = fmt.Sprint(t.Cluster.ID, svc.LoadOf(t.Store.ID))
		if d, ok := svc.DurableByName(t.Store.ID, name); ok && !d.Internal() {
			id = d.ID()
		}
	}); err != nil {
		return 0, err
	}
	sameLoad, err := k.record(ctx, "load", load)
	if err != nil {
		return 0, err
	}
	if !sameLoad && id != 0 {
		const text = "store %s was moved or loaded since the first call with this key, so durable %s may be a newer one; look at it, and use a new key"
		return 0, fault.Newf(perdurepb.Reason_REASON_CONFLICT, text, t.Store.Name, name)
	}
	if id != 0 {
		same, err := k.record(ctx, "durable", fmt.Sprint(load, " ", id))
		if same || err != nil {
			return id, err
		}
	}
	missing, err := k.record(ctx, "durable", "none")
	if missing {
		return 0, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "store %s had no durable %s at the first call with this key", t.Store.Name, name)
	}
	return 0, err
}

// record stores the value of a fact, unless an earlier call has stored one. It reports whether the stored value is this one.
// Stores keep the digests and the checksums, so their texts never change.
func (k keyedDeletion) record(ctx context.Context, fact, value string) (bool, error) {
	key := fmt.Appendf(nil, "\x00unsubscribe %s %q %s", fact, k.request.GetDurable(), k.request.GetKey())
	sum := sha256.Sum256([]byte(value))
	head := &statepb.Transact{Key: &statepb.PublishKey{
		Store: k.target.Store.ID, Digest: digestOf(guard.CallerOf(ctx).Name, key), Checksum: binary.LittleEndian.Uint64(sum[:]),
	}}
	r, err := k.target.Propose(ctx, store.AppendTransact(nil, 0, 0, 0, head))
	if r.KeyReused {
		return false, nil
	}
	return err == nil, err
}
