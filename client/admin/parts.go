package admin

import (
	"context"
	"errors"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/realm"
)

// Part is a storage class of a cluster. Each part has its own state files.
type Part struct {
	Name   string   // for SaveCluster and LoadCluster
	Stores []string // empty: all
	Of     int      // how many parts the cluster has
}

// definition returns the newest realm definition. It is empty before the first revision.
func (a *Client) definition(ctx context.Context) (*realm.Realm, error) {
	found, err := a.GetRealm(ctx, 0)
	if errors.Is(err, client.ErrInvalidArgument) {
		return &realm.Realm{}, nil
	}
	if err != nil {
		return nil, err
	}
	return realm.ParseAccepted(found.File, found.Document)
}

// Parts returns the parts of a cluster with all their stores. A cluster with one storage class has one part, with the cluster's name and no stores.
func (a *Client) Parts(ctx context.Context, cluster string) (parts []Part, _ error) {
	defined, err := a.definition(ctx)
	if err != nil {
		return nil, err
	}
	split := defined.Split()
	all := split.Parts(cluster)
	if len(all) < 2 {
		return []Part{{Name: cluster, Of: 1}}, nil
	}
	for _, c := range all {
		part := Part{Name: split.Request(c), Of: len(all)}
		for _, s := range c.Stores {
			part.Stores = append(part.Stores, s.Name)
		}
		parts = append(parts, part)
	}
	return parts, nil
}

// PartsToSave divides some stores among the parts of a cluster. Without stores, it returns all parts.
func (a *Client) PartsToSave(ctx context.Context, cluster string, stores []string) ([]Part, error) {
	parts, err := a.Parts(ctx, cluster)
	if err != nil {
		return nil, err
	}
	if len(parts) == 1 {
		parts[0].Stores = stores
		return parts, nil
	}
	for _, name := range stores {
		if PartWith(parts, name) == "" {
			return nil, clienterr.Refusal(client.ErrNoSuchStore, nil, "cluster %s has no store %.300q", cluster, name)
		}
	}
	for i := range parts {
		parts[i].Stores = slices.DeleteFunc(parts[i].Stores, func(name string) bool { return !slices.Contains(stores, name) })
	}
	return slices.DeleteFunc(parts, func(p Part) bool { return len(stores) > 0 && len(p.Stores) == 0 }), nil
}

// PartWith returns the name of the part that has a store, or "".
func PartWith(parts []Part, store string) string {
	if at := slices.IndexFunc(parts, func(p Part) bool { return slices.Contains(p.Stores, store) }); at >= 0 {
		return parts[at].Name
	}
	return ""
}
