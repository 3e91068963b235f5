package guard

import (
	"fmt"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
)

// needThrough is needOn for any permission. If grants give that for clusters, a refusal asks for the cluster of the endpoint.
// Only a user who may read the realm learns its name.
func needThrough(v *catalog.View, who access.Principal, p realm.Permission, endpoint string) need {
	n := needOn(v, endpoint, p)
	switch {
	case !p.OnCluster():
	case n.on.Cluster != "" && v.Realm != nil && v.Realm.Security.Allows(who.Subject, realm.MayReadRealm, realm.Object{}):
		n.what = fmt.Sprintf("cluster %q", n.on.Cluster)
	default:
		n.what = "the cluster of " + n.what
	}
	return n
}
