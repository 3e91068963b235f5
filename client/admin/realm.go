package admin

import (
	"cmp"
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// Realm is a revision of the realm definition.
type Realm struct {
	Revision  uint64 `json:"revision"`
	Document  []byte `json:"document"`
	AppliedAt string `json:"applied_at"`
	File      string `json:"file"` // the name that ApplyRealm was given
	// Lock is the edit lock of the realm, or nil.
	Lock *RealmLock `json:"lock,omitempty"`
}

// GetRealm returns the given revision of the realm definition. Revision 0 means the
// newest.
func (a *Client) GetRealm(ctx context.Context, revision uint64) (*Realm, error) {
	r, err := route.Ask(ctx, a.router, "get realm", route.Reads, route.RPC(perdurepb.AdminClient.GetRealm, &perdurepb.GetRealmRequest{Revision: revision}))
	if err != nil {
		return nil, err
	}
	return &Realm{Revision: r.Revision, Document: r.Document, AppliedAt: r.AppliedAt, File: r.File, Lock: lockOf(r.Lock)}, nil
}

// PlanRealm returns what applying a definition would change, and changes nothing. Each deletion
// says how many messages it would delete.
// If the definition is invalid, the error is ErrRealmInvalid, and the Error's
// Problems list everything that is wrong. file is the name that error messages use
// for the document.
func (a *Client) PlanRealm(ctx context.Context, document []byte, file string) (*client.Plan, error) {
	call := route.RPC(perdurepb.AdminClient.PlanRealm, &perdurepb.PlanRealmRequest{Document: document, File: file})
	r, err := route.Ask(ctx, a.router, "plan realm", route.Reads, call)
	if err != nil {
		return nil, err
	}
	return &client.Plan{
		Revision: r.Revision, Changes: clienterr.ChangesOf(r.Changes), Warnings: clienterr.ProblemsOf(r.Warnings), Unadministered: r.Unadministered,
		LockedOut: r.LockedOut,
	}, nil
}

// editOf joins the options of a call.
func editOf(opts []client.EditOption) (all client.EditOption) {
	for _, o := range opts {
		all.Owner = cmp.Or(o.Owner, all.Owner)
		all.IgnoreLock = all.IgnoreLock || o.IgnoreLock
	}
	return all
}

// RealmLock is the edit lock of the realm.
type RealmLock struct {
	Owner   string    `json:"owner"`
	Since   time.Time `json:"since"`
	Expires time.Time `json:"expires"`
}

func lockOf(pb *perdurepb.RealmLock) *RealmLock {
	if pb == nil {
		return nil
	}
	return &RealmLock{Owner: pb.Owner, Since: timeOf(pb.Since), Expires: timeOf(pb.Expires)}
}

// timeOf reads a time that a server wrote.
func timeOf(s string) time.Time {
	t, _ := time.Parse(time.RFC3339Nano, s) // a time that cannot be read is not known
	return t
}

// LockRealm takes the edit lock of the realm for a while, or extends that of the same owner. While
// the lock is held, changes of the definition and of the core servers end with ErrRealmLocked,
// unless they are made with AsOwner(owner) or IgnoreLock. owner is a text that people recognise; it
// is not a secret. With steal, LockRealm also takes the lock from another owner.
func (a *Client) LockRealm(ctx context.Context, owner string, lease time.Duration, steal bool) (*RealmLock, error) {
	request := &perdurepb.LockRealmRequest{Owner: owner, LeaseMs: uint64(max(lease, 0).Milliseconds()), Steal: steal}
	r, err := route.Ask(ctx, a.router, "lock realm", route.Repeats, route.RPC(perdurepb.AdminClient.LockRealm, request))
	if err != nil {
		return nil, err
	}
	return lockOf(r.Lock), nil
}

// UnlockRealm ends the edit lock of an owner. With steal, it ends the lock of any owner. It succeeds
// if there is no lock.
func (a *Client) UnlockRealm(ctx context.Context, owner string, steal bool) error {
	_, err := route.Ask(ctx, a.router, "unlock realm", route.Repeats,
		route.RPC(perdurepb.AdminClient.UnlockRealm, &perdurepb.UnlockRealmRequest{Owner: owner, Steal: steal}))
	return err
}

// RealmRevision describes a revision of the realm definition. GetRealm returns its document.
type RealmRevision struct {
	Revision  uint64    `json:"revision"`
	AppliedAt time.Time `json:"applied_at"`
	File      string    `json:"file"`    // the name that ApplyRealm was given
	Changes   uint64    `json:"changes"` // from the revision before it
	Bytes     uint64    `json:"bytes"`   // of the document
	// Moves says that the revision has moved stores to other clusters. Without it, such a store was deleted, and began empty.
	Moves bool `json:"moves,omitempty"`
}

// RealmHistory returns the newest revisions of the realm definition, the newest first. Limit 0 means
// all.
func (a *Client) RealmHistory(ctx context.Context, limit int) ([]RealmRevision, error) {
	var list []RealmRevision
	for before := uint64(0); ; {
		request := &perdurepb.RealmHistoryRequest{Before: before}
		if limit > 0 {
			request.Limit = uint32(min(limit-len(list), 1<<20))
		}
		r, err := route.Ask(ctx, a.router, "realm history", route.Reads, route.RPC(perdurepb.AdminClient.RealmHistory, request))
		if err != nil {
			return nil, err
		}
		for _, v := range r.Revisions {
			list = append(list, RealmRevision{Revision: v.Revision, AppliedAt: timeOf(v.AppliedAt), File: v.File, Changes: v.Changes, Bytes: v.Bytes, Moves: v.Moves})
		}
		if before = r.Next; before == 0 || limit > 0 && len(list) >= limit {
			return list, nil
		}
	}
}
