package cli

import (
	"context"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/realm"
)

// Definition returns a revision of the realm definition; 0 means the newest. name is its name in errors.
func Definition(ctx context.Context, c *client.Client, revision uint64, name string) (*realm.Realm, error) {
	found, err := admin.New(c).GetRealm(ctx, revision)
	if err != nil {
		return nil, err
	}
	return realm.ParseAccepted(name, found.Document)
}

// RealmNames returns the names that of selects from the newest realm definition.
func RealmNames(ctx context.Context, c *client.Client, of func(*realm.Realm) []string) ([]string, error) {
	r, err := Definition(ctx, c, 0, "")
	if err != nil {
		return nil, err
	}
	return of(r), nil
}

// ClusterNames returns the names of all clusters.
func ClusterNames(r *realm.Realm) []string {
	return namesOf(r.Clusters, func(c realm.Cluster) string { return c.Name })
}
