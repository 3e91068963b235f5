package amqpcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/realm"
)

const (
	definitionName = "the realm definition"
	// importAuthor names the revision of an import in the history of the realm.
	importAuthor = "perdure amqp import"
	// bodiesLevel is the level from which a queue's limit of bytes counts only bodies.
	bodiesLevel = 5
)

// realmPlan is what an import with --users adds to the realm. A nil plan adds nothing.
type realmPlan struct {
	rabbit.Access

	document []byte // nil if the definition stays
	revision uint64 // that document replaces
}

func (rp *realmPlan) steps() []rabbit.Step {
	if rp == nil {
		return nil
	}
	return rp.Changes
}

// planRealm returns the definition that the realm has after the import. logins may be nil.
func (plan *importPlan) planRealm(ctx context.Context, c *client.Client, b *rabbit.Broker, logins *rabbit.Logins) (*realm.Realm, error) {
	now, err := admin.New(c).GetRealm(ctx, 0)
	if err != nil {
		return nil, needsAdminister(err)
	}
	r, err := realm.ParseAccepted(definitionName, now.Document)
	if err != nil || logins == nil {
		return r, err
	}
	hashes, err := storedHashes(ctx, c)
	if err != nil {
		return nil, err
	}
	rp := &realmPlan{revision: now.Revision}
	plan.Realm = rp
	if err := rp.add(r, b.Hosts, logins, hashes); err != nil {
		return nil, err
	}
	if len(rp.Hosts)+len(rp.Users) == 0 {
		return r, nil
	}
	if err := rp.extend(ctx, c, now.Document); err != nil {
		return nil, err
	}
	return realm.Parse(definitionName, rp.document)
}

// storedHashes returns the hashes of the realm's passwords by user. It fails for a caller without write-realm.
func storedHashes(ctx context.Context, c *client.Client) (map[string]string, error) {
	_, err := admin.New(c).Users(ctx) // the export would also accept the permission backup
	if errors.Is(err, client.ErrPermissionDenied) {
		return nil, fmt.Errorf("--users needs the permission write-realm: %w", err)
	} else if err != nil {
		return nil, err
	}
	users, err := admin.New(c).ExportUsers(ctx)
	hashes := map[string]string{}
	for _, u := range users {
		hashes[u.Name] = u.Hash
	}
	return hashes, err
}

// extend writes the next definition, and lets a server check it.
func (rp *realmPlan) extend(ctx context.Context, c *client.Client, present []byte) (err error) {
	if rp.document, err = realm.SetAccess(definitionName, present, rp.Hosts, rp.Users); err != nil {
		return cli.Failuref("INVALID_ARGUMENT", "nothing was changed: the realm cannot take the virtual hosts and users of the file: %v", err)
	}
	checked, err := admin.New(c).PlanRealm(ctx, rp.document, importAuthor)
	if err != nil {
		return err
	}
	for _, v := range rp.Hosts {
		if slices.Contains(checked.Unadministered, v.Cluster) {
			return cli.Failuref("PERMISSION_DENIED", "nothing was changed: the new virtual host %q needs the permission administer on cluster %s", v.Name, v.Cluster)
		}
	}
	for _, w := range checked.Warnings {
		rp.Warnings = append(rp.Warnings, w.Path+": "+w.Message)
	}
	rp.Warnings = append(rp.Warnings, "the realm definition changes; if you keep it in a file, renew that with perdure realm get")
	return nil
}

// add plans the virtual hosts and the users of a file.
func (rp *realmPlan) add(r *realm.Realm, hosts []*rabbit.Host, logins *rabbit.Logins, hashes map[string]string) error {
	rp.Access = rabbit.PlanAccess(r, hosts, logins, hashes)
	return nil
}

// apply changes the definition, and then sets the passwords. It calls done for each step.
func (rp *realmPlan) apply(ctx context.Context, c *client.Client, done func()) error {
	if len(rp.steps()) == 0 {
		return nil
	}
	if err := rp.stillHolds(ctx, c); err != nil {
		return err
	}
	if rp.document != nil {
		if _, err := c.Admin().ApplyRealm(ctx, rp.document, importAuthor, client.IfRevision(rp.revision)); err != nil {
			return err
		}
	}
	for _, s := range rp.Changes {
		if s.Login != nil {
			if err := admin.New(c).ImportUser(ctx, admin.UserHash{Name: s.Name, Hash: s.Login.Hash()}); err != nil {
				return fmt.Errorf("user %q: %w", s.Name, err)
			}
		}
		done()
	}
	return nil
}

// stillHolds returns an error if the definition has changed, or a new user has got a password, while the operator read the plan.
func (rp *realmPlan) stillHolds(ctx context.Context, c *client.Client) error {
	now, err := admin.New(c).GetRealm(ctx, 0)
	if err != nil {
		return err
	}
	hashes, err := storedHashes(ctx, c)
	if err != nil {
		return err
	}
	if now.Revision != rp.revision || slices.ContainsFunc(rp.Changes, func(s rabbit.Step) bool { return s.Login != nil && hashes[s.Name] != "" }) {
		return cli.Failuref("REVISION_CONFLICT", "the realm definition or its users have changed since the plan")
	}
	return nil
}
