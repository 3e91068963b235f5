package guard

import (
	"context"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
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
	return isServer(who)
}

// isServer reports whether a server itself makes a call.
func isServer(who access.Principal) bool {
	return who.Method == access.Setup || who.Method == access.Keeper
}

// waitsText tells a program, and so also a stranger, nothing about the other realm.
const waitsText = "this realm takes the place of another one, and serves no program until it has the data; an operator finds the next step with perdure status"

// AwaitsData returns the refusal for programs while the realm waits for its data, or nil.
func (gd *Guard) AwaitsData() error {
	if gd.Realm.AwaitsData(gd.Realm.View()) == "" {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_REALM_FORMING, "%s", waitsText)
}

// mustWait is AwaitsData for one call. An export of a virtual host may read the keys of its topology. The caller holds the lock.
func (c *caller) mustWait(v *catalog.View, n need) *fault.Fault {
	if !is(c.method, ofPrograms) || c.guard.Realm.AwaitsData(v) == "" || isServer(c.who) {
		return nil
	}
	readsKeys := c.method == perdurepb.Messages_GetKeys_FullMethodName || c.method == perdurepb.Messages_WatchKeys_FullMethodName
	if readsKeys && v.Realm.VirtualStores()[n.on.Store] != nil {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_REALM_FORMING, "%s", waitsText)
}

// retryableWhileWaiting replaces an error that would end a program, although the restore may bring its user or its endpoint.
// v is the view with which the call began.
func (gd *Guard) retryableWhileWaiting(v *catalog.View, method string, err *error) {
	if *err == nil || gd.Realm.AwaitsData(v) == "" && gd.AwaitsData() == nil {
		return
	}
	method = strings.TrimPrefix(method, perdurepb.RelayedPrefix)
	if !is(method, ofPrograms) && method != perdurepb.Messages_Resolve_FullMethodName && method != perdurepb.Relay_Reach_FullMethodName {
		return
	}
	switch fault.Of(*err).Reason {
	case perdurepb.Reason_REASON_UNAUTHENTICATED, perdurepb.Reason_REASON_PERMISSION_DENIED, perdurepb.Reason_REASON_NO_SUCH_ENDPOINT:
		*err = fault.Newf(perdurepb.Reason_REASON_REALM_FORMING, "%s", waitsText)
	}
}
