package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/realm"
)

// After a total loss, servers with the settings of a setup have a definition, users and queues before the operator can restore.
// A restore removes these if the realm still has the revision of the setup, and no store has ever had a message.
// It keeps the section security until the backup's takes its place, so the realm is never open.

// replaceSetup removes an unused setup, and sets r.vacant. It leaves every other realm alone.
func (r *restoration) replaceSetup(ctx context.Context) error {
	now, err := admin.New(r.client).GetRealm(ctx, 0)
	switch {
	case errors.Is(err, client.ErrInvalidArgument): // there is no definition
		return nil
	case err != nil:
		return err
	case !firstrealm.OnlySetUp(now.Revision, now.File) && !firstrealm.IsVacated(now.Revision, now.File):
		return nil
	}
	present, err := realm.ParseAccepted(now.File, now.Document)
	if err != nil {
		return err
	}
	if used, err := r.hasHadMessages(ctx, present); err != nil || used {
		return err
	}
	if err := r.mayReplace(ctx, present); err != nil {
		return err
	}
	users, err := admin.New(r.client).ExportUsers(ctx) // it fails on a connection that could not carry those of the backup
	if err != nil {
		return err
	}
	document, err := vacated(present)
	if err != nil {
		return err
	}
	if used, err := r.suspendUnused(ctx, present); err != nil || used {
		return err
	}
	done, err := r.client.Admin().ApplyRealm(ctx, document, firstrealm.Vacated, client.IfRevision(now.Revision), client.AllowDelete())
	if err != nil {
		return fmt.Errorf("the clusters of the setup may be suspended; repeat the restore, or run perdure cluster resume for each: %w", err)
	}
	r.vacant = done.Revision
	r.options.notice("the backup replaces the setup of these servers, which had no messages; its stores, queues and policies are deleted")
	return r.removeUsers(ctx, users, present.Security != nil)
}

// suspendUnused suspends all clusters, so that none confirms a message between the last look and its deletion. It resumes them if one is used.
func (r *restoration) suspendUnused(ctx context.Context, present *realm.Realm) (used bool, err error) {
	for i, c := range present.Clusters {
		_, err := admin.New(r.client).SuspendCluster(ctx, c.Name)
		if errors.Is(err, client.ErrPermissionDenied) { // a later grant would make a revision that no restore replaces
			refusal := &client.Error{Reason: "REALM_INVALID", Message: "the restore needs administer on cluster " + c.Defined() +
				" of the setup; grant that in the file of setup_realm, and empty the servers again"}
			return false, cmp.Or[error](r.resume(ctx, present.Clusters[:i]), refusal)
		}
		if err != nil {
			return false, &UnfinishedError{Cluster: c.Name, Err: err}
		}
	}
	if used, err = r.hasHadMessages(ctx, present); !used {
		return false, err
	}
	return true, errors.Join(err, r.resume(ctx, present.Clusters))
}

func (r *restoration) resume(ctx context.Context, clusters []realm.Cluster) (err error) {
	for _, c := range clusters {
		err = errors.Join(err, admin.New(r.client).ResumeCluster(ctx, c.Name))
	}
	return err
}

// vacated returns a definition with only the name and the security of r.
func vacated(r *realm.Realm) ([]byte, error) {
	return realm.Marshal(&realm.Realm{Name: r.Name, Security: r.Security})
}

// hasHadMessages reports whether any store has. The topologies of virtual hosts do not count, because the setup writes them.
func (r *restoration) hasHadMessages(ctx context.Context, present *realm.Realm) (bool, error) {
	topologies := map[string]bool{}
	for _, v := range present.VirtualHosts {
		_, topology, _ := v.Stores()
		topologies[topology] = true
	}
	stores, err := r.client.Admin().Stores(ctx)
	return slices.ContainsFunc(stores, func(s client.StoreInfo) bool {
		return !topologies[s.Name] && (s.LastID.Counter() > 0 || s.Messages > 0)
	}), err
}

// mayReplace returns why the restore would fail after it has removed the setup.
func (r *restoration) mayReplace(ctx context.Context, present *realm.Realm) error {
	if present.Security != nil && r.realm.Security == nil {
		return errorf(Different, "nothing was changed: the backup has no section security, and would open this realm; restore to empty servers with --setup-open")
	}
	document, err := vacated(r.realm)
	if err != nil {
		return err
	}
	plan, err := admin.New(r.client).PlanRealm(ctx, document, r.Manifest.File.Name)
	if err != nil {
		return err
	}
	if err := locksOut(plan); err != nil {
		return fmt.Errorf("%w; empty servers get that user by --setup-user", err)
	}
	return r.awaitServers(ctx, false)
}

// removeUsers removes the passwords of the setup that the backup lacks: an operator had deleted them.
// It keeps only the one with which the caller has logged in, because the restore could not continue without it.
func (r *restoration) removeUsers(ctx context.Context, users []admin.UserHash, secured bool) error {
	for _, u := range users {
		if slices.ContainsFunc(r.users, func(saved admin.UserHash) bool { return saved.Name == u.Name }) {
			continue
		}
		if secured && u.Name == r.client.PasswordUser() {
			r.options.notice(fmt.Sprintf("user %q has no password in the backup, but keeps that of the setup, because you have logged in with it; "+
				"after the restore, remove it with perdure user delete", u.Name))
			continue
		}
		if err := admin.New(r.client).RemoveUser(ctx, u.Name); err != nil {
			return fmt.Errorf("user %s: %w", u.Name, err)
		}
	}
	return nil
}
