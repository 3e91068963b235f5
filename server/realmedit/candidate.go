package realmedit

import (
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/realmnode"
)

// candidate is a definition that a client wants to apply. Reading a document costs more than all its
// checks, so a server reads it once.
type candidate struct {
	read     *realm.Realm // nil if the document is invalid
	document []byte       // to store
	err      error        // why it is invalid
}

func readCandidate(file string, document []byte) (c candidate) {
	c.read, c.document, c.err = realm.Read(file, document)
	return c
}

// invalid returns a fault if the document is invalid.
func (c candidate) invalid() *fault.Fault {
	var wrong *realm.Problems
	switch {
	case errors.As(c.err, &wrong):
		return realmnode.Fault(catalog.Result{Code: catalog.Invalid, Problems: *wrong})
	case c.err != nil:
		return fault.Newf(perdurepb.Reason_REASON_REALM_INVALID, "%v", c.err)
	}
	return nil
}

// clustersOf returns the clusters of a definition by name.
func clustersOf(r *realm.Realm) map[string]*realm.Cluster {
	clusters := make(map[string]*realm.Cluster, len(r.Clusters))
	for i := range r.Clusters {
		clusters[r.Clusters[i].Name] = &r.Clusters[i]
	}
	return clusters
}

// storesOf returns the stores of a definition by name.
func storesOf(r *realm.Realm) map[string]*realm.Store {
	stores := map[string]*realm.Store{}
	for _, c := range r.Clusters {
		for i := range c.Stores {
			stores[c.Stores[i].Name] = &c.Stores[i]
		}
	}
	return stores
}
