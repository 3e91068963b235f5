package server

import (
	"context"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// The leader of the realm group makes all changes respect the edit lock, so it does not matter which
// server a client asks, and of which version that is. A change that the leader has proposed
// before it applies the lock counts as earlier.

// guarded returns commands that respect the edit lock, if there is one.
func (n *realmNode) guarded(commands [][]byte) [][]byte {
	if v := n.view(); v == nil || v.Lock == nil {
		return commands
	}
	out := make([][]byte, len(commands))
	for i, c := range commands {
		out[i] = catalog.Guarded(c, "", false)
	}
	return out
}

// change is a request that changes the realm.
type change interface {
	GetOwner() string
	GetIgnoreLock() bool
}

// submitAs is submit for a change that a client asked for. It tells the realm who that is, if there
// is an edit lock.
func (n *realmNode) submitAs(ctx context.Context, m change, command []byte, repeatable bool) (catalog.Result, error) {
	guarded := catalog.Guarded(command, m.GetOwner(), m.GetIgnoreLock())
	if v := n.view(); v != nil && v.Lock != nil {
		return n.submit(ctx, guarded, repeatable)
	}
	r, err := n.submit(ctx, command, repeatable)
	if err == nil && r.Code == catalog.Locked && (m.GetIgnoreLock() || r.Owner == m.GetOwner()) {
		return n.submit(ctx, guarded, repeatable) // this server has not seen the lock yet
	}
	return r, err
}

// LockRealm implements perdurepb.AdminServer.
func (s *Server) LockRealm(ctx context.Context, m *perdurepb.LockRealmRequest) (*perdurepb.LockRealmResponse, error) {
	if err := s.forming(); err != nil {
		return nil, err
	}
	// 0 ends a lock. A lease that is too long is refused, and must not overflow before.
	lease := time.Duration(min(max(m.GetLeaseMs(), 1), uint64(2*catalog.MaxLease/time.Millisecond))) * time.Millisecond
	if f := s.cannotLock(ctx); f != nil {
		return nil, f
	}
	if err := s.realm.confirm(ctx); err != nil {
		return nil, err
	}
	// A lock would promise changes that the realm refuses, and would keep others from repairs.
	if closed := s.realm.view().Access.Of(catalog.Part{}); closed != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_READ_ONLY, "the realm was not locked: %s", closed.Why)
	}
	r, f := s.setLock(ctx, catalog.SetLock{Owner: m.GetOwner(), Lease: lease, Steal: m.GetSteal()})
	if f != nil {
		return nil, f
	}
	s.logger.Info("the realm is locked", "owner", m.GetOwner(), "lease", lease)
	return &perdurepb.LockRealmResponse{Lock: lockProto(r.Lock)}, nil
}

// UnlockRealm implements perdurepb.AdminServer.
func (s *Server) UnlockRealm(ctx context.Context, m *perdurepb.UnlockRealmRequest) (*perdurepb.UnlockRealmResponse, error) {
	if err := s.forming(); err != nil {
		return nil, err
	}
	// Without a lock the command must not enter the log, because a member may not know it.
	if f := s.cannotLock(ctx); f != nil {
		return nil, f
	}
	if _, f := s.setLock(ctx, catalog.SetLock{Owner: m.GetOwner(), Steal: m.GetSteal()}); f != nil {
		return nil, f
	}
	s.logger.Info("the realm is unlocked", "owner", m.GetOwner(), "steal", m.GetSteal())
	return &perdurepb.UnlockRealmResponse{}, nil
}

// cannotLock returns why there can be no edit lock now, or nil. Every server of the realm must know
// the lock: a core server that does not would stop. If there is a lock, all knew it.
func (s *Server) cannotLock(ctx context.Context) *fault.Fault {
	v := s.realm.view()
	if v.Lock != nil {
		return nil
	}
	if names := s.lacking(ctx, featureRealmLock, s.everyone(v), askAlways); len(names) > 0 {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the edit lock needs all servers of the realm; these do not answer, or must be upgraded first: %s", strings.Join(names, ", "))
	}
	return nil
}

func (s *Server) setLock(ctx context.Context, c catalog.SetLock) (catalog.Result, *fault.Fault) {
	r, err := s.realm.submit(ctx, c.Encode(), true)
	if err == nil && r.Code == catalog.Locked {
		return r, fault.Newf(perdurepb.Reason_REASON_REALM_LOCKED, "%s; --steal takes the lock away", r.Detail)
	}
	return r, changeFault(ctx, r, err, "the edit lock was not changed, or it is not known whether it was")
}

// lockProto returns nil for nil, and for a lock that has expired.
func lockProto(l *catalog.Lock) *perdurepb.RealmLock {
	if l == nil || time.Now().UnixNano() >= l.Expires {
		return nil
	}
	return &perdurepb.RealmLock{Owner: l.Owner, Since: timeText(l.Since), Expires: timeText(l.Expires)}
}

func timeText(stamp int64) string { return time.Unix(0, stamp).UTC().Format(time.RFC3339Nano) }
