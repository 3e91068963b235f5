package client_test

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

func (s *fakeServer) ApplyRealmKeeping(ctx context.Context, r *perdurepb.ApplyRealmRequest) (*perdurepb.ApplyRealmResponse, error) {
	return administer[*perdurepb.ApplyRealmResponse](s, ctx, keeping{r})
}

// keeping is the request of ApplyRealmKeeping.
type keeping struct{ *perdurepb.ApplyRealmRequest }

func (s *fakeServer) RealmHistory(ctx context.Context, r *perdurepb.RealmHistoryRequest) (*perdurepb.RealmHistoryResponse, error) {
	return administer[*perdurepb.RealmHistoryResponse](s, ctx, r)
}

func (s *fakeServer) LockRealm(ctx context.Context, r *perdurepb.LockRealmRequest) (*perdurepb.LockRealmResponse, error) {
	return administer[*perdurepb.LockRealmResponse](s, ctx, r)
}

func (s *fakeServer) UnlockRealm(ctx context.Context, r *perdurepb.UnlockRealmRequest) (*perdurepb.UnlockRealmResponse, error) {
	return administer[*perdurepb.UnlockRealmResponse](s, ctx, r)
}

// Without AllowDelete, ApplyRealm never uses the call that deletes messages.
func TestApplyRealmKeepsMessages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.admin = func(server string, request any) (any, error) {
			r, guarded := request.(keeping)
			switch {
			case !guarded:
				t.Errorf("asked for %T", request)
			case r.GetOwner() != "ann" || !r.GetIgnoreLock():
				t.Errorf("asked for %v", r)
			}
			s, err := status.New(codes.FailedPrecondition, "text").WithDetails(&perdurepb.Error{
				Reason:  perdurepb.Reason_REASON_WOULD_DELETE,
				Deletes: []*perdurepb.Change{{Path: "a", Destroys: true, Holds: &perdurepb.Held{Messages: 3, Dynamic: []*perdurepb.HeldDurable{{Name: "d", Pending: 2}}}}},
			})
			return nil, errors.Join(err, s.Err())
		}
		_, err := c.Admin().ApplyRealm(t.Context(), []byte("doc"), "", client.AsOwner("ann"), client.IgnoreLock())
		var e *client.Error
		if !errors.Is(err, client.ErrWouldDelete) || !errors.As(err, &e) {
			t.Fatal(err)
		}
		want := []client.Change{{Path: "a", Destroys: true, Holds: &client.Held{Messages: 3, Dynamic: []client.HeldDurable{{Name: "d", Pending: 2}}}}}
		if !reflect.DeepEqual(e.Deletes, want) || !e.Deletes[0].Holds.Any() {
			t.Errorf("deletes %+v", e.Deletes)
		}
	})
}

func TestRealmHistoryPages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.admin = func(_ string, request any) (any, error) {
			r := request.(*perdurepb.RealmHistoryRequest)
			newest := uint64(7)
			if r.GetBefore() != 0 {
				newest = r.GetBefore() - 1
			}
			answer := &perdurepb.RealmHistoryResponse{Next: newest - 1}
			for i := range uint64(2) {
				if r.GetLimit() == 0 || i < uint64(r.GetLimit()) {
					answer.Revisions = append(answer.Revisions, &perdurepb.RealmRevision{Revision: newest - i, AppliedAt: "2026-01-02T03:04:05Z"})
				}
			}
			if newest == 3 {
				answer.Next = 0
			}
			return answer, nil
		}
		for limit, want := range map[int]int{0: 6, 1: 1, 3: 3, 9: 6} {
			list, err := admin.New(c).RealmHistory(t.Context(), limit)
			if err != nil || len(list) != want || list[0].Revision != 7 || list[0].AppliedAt.Day() != 2 {
				t.Errorf("limit %d: %v, %v", limit, list, err)
			}
		}
	})
}

func TestLockRealm(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.admin = func(_ string, request any) (any, error) {
			if r, ok := request.(*perdurepb.LockRealmRequest); ok && r.GetLeaseMs() == 60_000 && r.GetSteal() {
				return &perdurepb.LockRealmResponse{Lock: &perdurepb.RealmLock{Owner: r.GetOwner(), Since: "2026-01-02T03:04:05Z", Expires: "2026-01-02T03:05:05Z"}}, nil
			}
			return nil, refuse(perdurepb.Reason_REASON_REALM_LOCKED, "")
		}
		l, err := admin.New(c).LockRealm(t.Context(), "ann", time.Minute, true)
		if err != nil || l.Owner != "ann" || l.Expires.Sub(l.Since) != time.Minute {
			t.Errorf("%v, %v", l, err)
		}
		if err := admin.New(c).UnlockRealm(t.Context(), "bob", false); !errors.Is(err, client.ErrRealmLocked) {
			t.Error(err)
		}
	})
}
