package guard

import (
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/audit"
)

// RecordChange writes to the audit log a change that a gateway has made for a program. It adds the user to r.
func (gd *Guard) RecordChange(who access.Principal, r audit.Record) {
	r.User, r.Method, r.Address = who.Name, string(who.Method), who.Address
	gd.audit.Record(r)
}
