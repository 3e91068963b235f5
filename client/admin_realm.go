package client

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// Held describes the messages that a deletion deletes.
type Held struct {
	Messages uint64        `json:"messages"` // in stores
	Bytes    uint64        `json:"bytes"`    // of these
	Pending  uint64        `json:"pending"`  // on durables
	Dynamic  []HeldDurable `json:"dynamic_durables,omitempty"`
	Unknown  string        `json:"unknown,omitempty"` // why the messages are not known
	// UpTo means that rules get tighter. The numbers are upper bounds then.
	UpTo bool `json:"up_to,omitempty"`
	// Stays means that nothing is deleted: the definition has not adopted the durable, which a
	// subscriber created.
	Stays bool `json:"stays,omitempty"`
}

// HeldDurable is a durable that a subscriber created, in a store that would be deleted.
type HeldDurable struct {
	Name    string `json:"name"`
	Pending uint64 `json:"pending"`
}

// Any reports whether the deletion deletes messages, or may delete some.
func (h *Held) Any() bool {
	return h != nil && (h.Unknown != "" || h.Messages > 0 || h.Pending > 0)
}

func heldOf(c *perdurepb.Change) *Held {
	pb := c.GetHolds()
	if pb == nil {
		return nil
	}
	h := &Held{Messages: pb.Messages, Bytes: pb.Bytes, Pending: pb.Pending, Unknown: pb.Unknown, Stays: pb.Stays}
	h.UpTo = c.GetAction() == "update" || c.GetAction() == "create" // the latter adopts a durable
	for _, d := range pb.Dynamic {
		h.Dynamic = append(h.Dynamic, HeldDurable{Name: d.Name, Pending: d.Pending})
	}
	return h
}

// DeleteOption is an option of ApplyRealm and ChangeDurable.
type DeleteOption struct{}

// AllowDelete lets ApplyRealm or ChangeDurable delete messages. Without it, such a call changes nothing, and
// fails with ErrWouldDelete.
func AllowDelete() DeleteOption { return DeleteOption{} }

func (DeleteOption) applyTo(r *applyRequest) { r.allowDelete = true }

func (DeleteOption) applySubscribe(*subscribeConfig) {} // only ChangeDurable looks for it

// KeepMessages names the default of ApplyRealm, which deletes messages only with [AllowDelete].
func KeepMessages() ApplyOption { return applyOption(func(*applyRequest) {}) }

// AllowOpen lets ApplyRealm remove the section security, so that everyone who can connect may do
// everything. Without this option, ApplyRealm refuses such a definition with ErrWouldOpen.
func AllowOpen() ApplyOption {
	return applyOption(func(r *applyRequest) { r.AllowOpen = true })
}

// EditOption configures ApplyRealm, ChangeCoreServers and RemoveServer while the realm has an edit lock.
type EditOption struct {
	owner  string
	ignore bool
}

// AsOwner makes a change in the name of an owner of the edit lock: see LockRealm.
func AsOwner(owner string) EditOption { return EditOption{owner: owner} }

// IgnoreLock makes a change although another owner holds the edit lock. The lock remains.
func IgnoreLock() EditOption { return EditOption{ignore: true} }

func (o EditOption) applyTo(r *applyRequest) {
	if o.ignore {
		r.IgnoreLock = true
	} else {
		r.Owner = o.owner
	}
}

func (o EditOption) changeCore(r *perdurepb.ChangeCoreServersRequest) {
	if o.ignore {
		r.IgnoreLock = true
	} else {
		r.Owner = o.owner
	}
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
func (a *Admin) LockRealm(ctx context.Context, owner string, lease time.Duration, steal bool) (*RealmLock, error) {
	request := &perdurepb.LockRealmRequest{Owner: owner, LeaseMs: uint64(max(lease, 0).Milliseconds()), Steal: steal}
	r, err := ask(ctx, a.c.router, "lock realm", repeats, rpc(perdurepb.AdminClient.LockRealm, request))
	if err != nil {
		return nil, err
	}
	return lockOf(r.Lock), nil
}

// UnlockRealm ends the edit lock of an owner. With steal, it ends the lock of any owner. It succeeds
// if there is no lock.
func (a *Admin) UnlockRealm(ctx context.Context, owner string, steal bool) error {
	_, err := ask(ctx, a.c.router, "unlock realm", repeats, rpc(perdurepb.AdminClient.UnlockRealm, &perdurepb.UnlockRealmRequest{Owner: owner, Steal: steal}))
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
func (a *Admin) RealmHistory(ctx context.Context, limit int) ([]RealmRevision, error) {
	var list []RealmRevision
	for before := uint64(0); ; {
		request := &perdurepb.RealmHistoryRequest{Before: before}
		if limit > 0 {
			request.Limit = uint32(min(limit-len(list), 1<<20))
		}
		r, err := ask(ctx, a.c.router, "realm history", reads, rpc(perdurepb.AdminClient.RealmHistory, request))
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
