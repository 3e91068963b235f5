package admin

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// Purge implements perdurepb.AdminServer.
func (adm *Admin) Purge(ctx context.Context, m *perdurepb.PurgeRequest) (*perdurepb.PurgeResponse, error) {
	t, err := adm.Finder.StoreTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	purge := &statepb.Purge{Store: t.Store.ID, Last: m.GetLastId()}
	if m.GetDurable() != "" {
		err = onDurable(ctx, t, m.GetDurable(), func(_ *service.Core, d store.Durable) { purge.Store, purge.Durable = 0, d.ID() })
	}
	var n uint64
	if err == nil {
		n, err = purgeInPieces(ctx, t, purge)
	}
	if err == nil || n > 0 {
		adm.notePurge(ctx, t, m.GetDurable(), m.GetLastId(), n)
	}
	if err != nil {
		return nil, t.Fault(err)
	}
	return &perdurepb.PurgeResponse{Messages: n}, nil
}

// purgeInPieces proposes a purge, the oldest messages first, so that none of its turns takes long. It
// returns how many messages were deleted, also with an error.
func purgeInPieces(ctx context.Context, t *route.Target, whole *statepb.Purge) (n uint64, err error) {
	newest := uint64(0) // the store's last id at the beginning: publishers must not prolong the purge
	for more := true; more; {
		piece := &statepb.Purge{Store: whole.Store, Durable: whole.Durable, First: whole.First}
		spares := false
		most := uint64(math.MaxUint64) // the result for a store may count a message for each of its durables
		err := t.Do(ctx, func(svc *service.Core) {
			if s, ok := svc.Store(t.Store.ID); ok && newest == 0 {
				newest = uint64(s.LastID())
			}
			if d, ok := svc.Durable(whole.Durable); ok {
				spares = d.Rules().GetSpareHeld()
			}
			piece.Last, more = svc.PurgePiece(whole)
			if more = more && piece.Last < newest; !more {
				piece.Last = whole.Last
			}
			if whole.Store != 0 {
				piece.Last = cmp.Or(piece.Last, newest)
				most = svc.Distinct(whole.Store, message.ID(piece.Last))
			}
		})
		if err != nil {
			return n, err
		}
		var r store.Result
		if spares {
			r, err = purgeUnheld(ctx, t, piece)
			whole.First = piece.Last + 1 // the spared messages are still there
		} else {
			r, err = t.Propose(ctx, store.AppendPurge(nil, piece))
		}
		if err != nil {
			return n, err
		}
		n += min(r.Last, most)
	}
	return n, nil
}

// purgeUnheld proposes a purge that spares held messages. After a change of leader, it first waits until their holders have returned.
func purgeUnheld(ctx context.Context, t *route.Target, piece *statepb.Purge) (store.Result, error) {
	const pause = 20 * time.Millisecond
	if f := t.Held(); f != nil {
		return store.Result{}, f
	}
	var result store.Result
	applied := make(chan bool, 1)
	for issued := service.ErrHoldersUnknown; issued != nil; {
		err := t.Service.Group.Do(ctx, func(now cluster.Now) {
			issued = t.Service.Core.PurgeUnheld(piece, now, func(r store.Result, ok bool) { result = r; applied <- ok })
		})
		if err == nil && errors.Is(issued, service.ErrHoldersUnknown) {
			process.Pause(ctx, pause)
		} else if err = cmp.Or(err, issued); err != nil {
			return store.Result{}, err
		}
	}
	select {
	case <-ctx.Done():
		return store.Result{}, ctx.Err()
	case ok := <-applied:
		if !ok {
			return store.Result{}, fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN,
				"the leader has changed during the purge, which may have deleted messages; repeat it")
		}
	}
	if result.Code != store.OK {
		return result, fault.OfResult(result)
	}
	return result, nil
}
