package importer

import (
	"context"
	"fmt"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// Target is the store that an import publishes into.
type Target struct {
	Cluster, Store string
	Endpoint       string // through which clients reach the store
	MaxMessageSize int    // in bytes
	Linked         bool   // a link leads from the store

	MessageLimit, ByteLimit uint64 // of the store; 0: none

	queues bool           // the store has the messages of a virtual host
	limits *durableLimits // nil until ReadLimits
	links  bound          // for the limits of all links from the store, which may refuse

	independent bool // its maps are
}

// Find looks up a store and its endpoint in the current realm definition. cluster may be empty. Its errors
// include client.ErrNoSuchCluster, client.ErrNoSuchStore and client.ErrNoSuchEndpoint.
func Find(ctx context.Context, c *client.Client, cluster, store string) (*Target, error) {
	found, err := admin.New(c).GetRealm(ctx, 0)
	if err != nil {
		return nil, err
	}
	r, err := realm.ParseAccepted("", found.Document)
	if err != nil {
		return nil, err
	}
	return find(r, cluster, store)
}

func find(r *realm.Realm, cluster, store string) (*Target, error) {
	if cluster == "" {
		in, _ := r.Store(store)
		if in == nil {
			var names []string
			for _, c := range r.Clusters {
				for _, s := range c.Stores {
					names = append(names, s.Name)
				}
			}
			return nil, refusal("NO_SUCH_STORE", nil, "the realm has no store %q%s", store, among(store, names))
		}
		cluster = in.Name
	}
	in := r.Cluster(cluster)
	if in == nil {
		var names []string
		for _, c := range r.Clusters {
			names = append(names, c.Name)
		}
		return nil, refusal("NO_SUCH_CLUSTER", nil, "the realm has no cluster %q%s", cluster, among(cluster, names))
	}
	var names []string
	t := &Target{Cluster: cluster, Store: store, MaxMessageSize: -1}
	for _, s := range in.Stores {
		names = append(names, s.Name)
		if s.Name == store {
			t.MaxMessageSize, t.MessageLimit, t.ByteLimit = int(s.MaxMessageSize), uint64(s.MessageLimit), uint64(s.ByteLimit)
			t.independent = s.IndependentMaps
		}
	}
	if t.MaxMessageSize < 0 {
		return nil, refusal("NO_SUCH_STORE", nil, "cluster %q has no store %q%s", cluster, store, among(store, names))
	}
	if v := r.VirtualStores()[store]; v != nil {
		messages, _, _ := v.Stores()
		t.queues = store == messages
	}
	for _, l := range r.Links {
		for p := range l.Pairs() {
			if p.From == store {
				t.Linked = true
				t.links = t.links.and(boundFor(uint64(l.MessageLimit), uint64(l.ByteLimit)))
			}
		}
	}
	for _, e := range r.Endpoints {
		if e.Store == store {
			t.Endpoint = e.Name
			return t, nil
		}
	}
	return nil, refusal("NO_SUCH_ENDPOINT", nil, "no endpoint leads to store %q: the realm must have one to publish through", store)
}

// among returns advice for a name that does not exist: the name that was probably meant,
// or all names if there are few.
func among(name string, names []string) string {
	names = storename.Outer(names)
	if near := usertext.Nearest(name, names); near != "" {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	if len(names) == 0 || len(names) > 10 {
		return ""
	}
	return "; there are: " + strings.Join(names, ", ")
}
