package guard

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
)

// SettingUp returns an error while the realm waits for its setup. An old view errs on the safe side, because no realm returns to that state.
func (gd *Guard) SettingUp() error {
	switch v := gd.Realm.View(); {
	case gd.NeverOpen && v.IsSetUp() && v.Realm.Security == nil:
		return fault.Newf(perdurepb.Reason_REASON_REALM_FORMING, "the realm has no security; a standalone server serves it only with PERDURE_SETUP_OPEN=true")
	case v.IsSetUp():
	case v != nil && v.Importing:
		return fault.Newf(perdurepb.Reason_REASON_REALM_FORMING,
			"the setup has not imported RabbitMQ's definitions yet; if that lasts, see the log of a server with --setup-definitions")
	case gd.SetsUp:
		return fault.Newf(perdurepb.Reason_REASON_REALM_FORMING,
			"the setup has not applied the first definition yet; if that lasts, see the log of server %s", gd.Process.Name)
	}
	return nil
}

// helpsSetup reports whether a server itself makes a call, and the import of a setup needs it.
func (gd *Guard) helpsSetup(ctx context.Context) bool {
	if v := gd.Realm.View(); v == nil || v.Realm == nil {
		return false
	}
	var who access.Principal
	if o := operatorOf(ctx); o != nil {
		who = o.who
	} else if relayed, ok := relayedBy(ctx); ok {
		who, _ = access.ParsePrincipal(relayed.Principal) // identify refuses a malformed one
	}
	return who.Method == access.Setup || who.Method == access.Keeper
}
