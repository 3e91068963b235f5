package realmedit

import (
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// candidate is a definition that a client wants to apply. Reading a document costs more than all its
// checks, so a server reads it once.
type candidate struct {
	read     *realm.Realm // nil if the document is invalid
	document []byte       // to store
	err      error        // why it is invalid

	file  string
	typed []byte        // as the client sent it
	view  *catalog.View // for which it was read; nil if a server wrote it
}

func readCandidate(v *catalog.View, file string, typed []byte) candidate {
	c := candidate{file: file, typed: typed, view: v}
	site := v.Site()
	if file == firstrealm.Restored { // a stored document, whose elements keep their behaviour
		site.SafeDefaults = false
	}
	c.read, c.document, c.err = site.Read(file, typed)
	return c
}

// replacing returns the candidate that replaces the definition of v. Short forms take their meaning from
// that definition, the level and the core servers, so a change of these needs another reading.
func (c candidate) replacing(v *catalog.View) candidate {
	if c.view != nil && c.view.Level != v.Level {
		return readCandidate(v, c.file, c.typed)
	}
	if c.view == nil || c.read != nil && !c.read.HasShortForms() || c.view.Revision == v.Revision && c.view.CoreRevision == v.CoreRevision {
		return c
	}
	return readCandidate(v, c.file, c.typed)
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
