package realmedit

import (
	"cmp"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// A definition removes all permissions by merely omitting a section, as every older file does. So
// the request must say that it means it. A definition that keeps the section cannot open the realm:
// no grant applies to an anonymous client.

// wouldOpen returns a fault if a request removes the section security of v without saying so. The
// realm accepts the definition only as the successor of the revision in v.
func wouldOpen(v *catalog.View, m *perdurepb.ApplyRealmRequest, next *realm.Realm) *fault.Fault {
	if m.GetAllowOpen() || v.Realm == nil || v.Realm.Security == nil || next.Security != nil {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_WOULD_OPEN, "%s lacks the section security of revision %v and would let everyone who can connect do everything, so nothing was applied; "+
		"add the section, or say that you mean to open the realm: allow_open in the request, client.AllowOpen, or --allow-open",
		cmp.Or(m.GetFile(), "the definition"), usertext.Revision(v.Revision))
}

// unsecuring returns a warning if the changes remove all permissions.
func unsecuring(file string, changes []realm.Change) []realm.Problem {
	for _, c := range changes {
		if c.Path == "security" && c.Action == realm.Delete {
			return []realm.Problem{{File: file, Path: c.Path, Warning: true,
				Message: "the definition lacks the section security of the previous revision, so everyone who can connect may do everything; add it if you want to keep the permissions"}}
		}
	}
	return nil
}
