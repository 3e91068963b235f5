package cli

import (
	"context"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

// RealmNames returns the names that of selects from the newest realm definition.
func RealmNames(ctx context.Context, c *client.Client, of func(*realm.Realm) []string) ([]string, error) {
	found, err := c.Admin().GetRealm(ctx, 0)
	if err != nil {
		return nil, err
	}
	r, err := realm.Parse("", found.Document)
	if err != nil {
		return nil, err
	}
	return of(r), nil
}

// ClusterNames returns the names of all clusters.
func ClusterNames(r *realm.Realm) []string {
	var names []string
	for _, c := range r.Clusters {
		names = append(names, c.Name)
	}
	return names
}
