package realmedit

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// LockRealm implements perdurepb.AdminServer.
func (ed *Editor) LockRealm(ctx context.Context, m *perdurepb.LockRealmRequest) (*perdurepb.LockRealmResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	// 0 ends a lock. A lease that is too long is refused, and must not overflow before.
	lease := time.Duration(min(max(m.GetLeaseMs(), 1), uint64(2*catalog.MaxLease/time.Millisecond))) * time.Millisecond
	if err := ed.Realm.Confirm(ctx); err != nil {
		return nil, err
	}
	// A lock would promise changes that the realm refuses, and would keep others from repairs.
	if closed := ed.Realm.View().Access.Of(catalog.Part{}); closed != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_READ_ONLY, "the realm was not locked: %s", closed.Why)
	}
	r, f := ed.setLock(ctx, catalog.SetLock{Owner: m.GetOwner(), Lease: lease, Steal: m.GetSteal()})
	if f != nil {
		return nil, f
	}
	ed.Process.Logger.Info("the realm is locked", "owner", m.GetOwner(), "lease", lease)
	return &perdurepb.LockRealmResponse{Lock: realmnode.LockProto(r.Lock)}, nil
}

// UnlockRealm implements perdurepb.AdminServer.
func (ed *Editor) UnlockRealm(ctx context.Context, m *perdurepb.UnlockRealmRequest) (*perdurepb.UnlockRealmResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	if _, f := ed.setLock(ctx, catalog.SetLock{Owner: m.GetOwner(), Steal: m.GetSteal()}); f != nil {
		return nil, f
	}
	ed.Process.Logger.Info("the realm is unlocked", "owner", m.GetOwner(), "steal", m.GetSteal())
	return &perdurepb.UnlockRealmResponse{}, nil
}

func (ed *Editor) setLock(ctx context.Context, c catalog.SetLock) (catalog.Result, *fault.Fault) {
	r, err := ed.Realm.Submit(ctx, c.Encode(), true)
	if err == nil && r.Code == catalog.Locked {
		return r, fault.Newf(perdurepb.Reason_REASON_REALM_LOCKED, "%s; --steal takes the lock away", r.Detail)
	}
	return r, realmnode.ChangeFault(ctx, r, err, "the edit lock was not changed, or it is not known whether it was")
}
