package guard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
)

// need is what a call requires: one of the permissions, on an object. Without permissions, it only
// requires that the client has shown who it is.
type need struct {
	any []realm.Permission
	on  realm.Object
	// what names the object in errors; empty for the realm.
	what string
	// group is the name of the group or lock that the call joins.
	group string
	// backup says that a backup makes the call. The permission backup is then enough, too.
	backup bool

	// The endpoint of on must also reach what the call reads.
	durable string // empty: the call names none
	chosen  bool   // the endpoint has chosen the durable, and not the client
	all     bool   // the call reads the messages of all durables
}

// rule returns what a request requires. The request is the first one of a stream. A nil rule
// permits the call to everyone.
type rule func(v *catalog.View, request any) need

func onRealm(p realm.Permission) rule {
	return func(*catalog.View, any) need { return need{any: []realm.Permission{p}} }
}

// orBackup returns a rule that also accepts the permission backup. That does not cover a file on a server's disk.
func orBackup(r rule) rule {
	return func(v *catalog.View, request any) need {
		n := r(v, request)
		save, _ := request.(*perdurepb.SaveClusterRequest)
		n.backup = !save.GetToServer()
		return n
	}
}

// aboutStore is the rule for calls that read the status of the realm, and may name a store or its endpoint.
func aboutStore(_ *catalog.View, request any) need {
	n := need{any: []realm.Permission{realm.MayReadRealm}}
	switch m := request.(type) {
	case interface{ GetStore() string }:
		n.on.Store = m.GetStore()
	case interface{ GetEndpoint() string }:
		n.on.Store = m.GetEndpoint() // only keepers have rights by that name, and their stores share it
	}
	return n
}

// onEndpoint returns the rule for calls that name an endpoint. One of the permissions is enough.
func onEndpoint(may ...realm.Permission) rule {
	return func(v *catalog.View, request any) need {
		switch m := request.(type) {
		case *perdurepb.PublishRequest:
			request = m.GetOpen()
		case *perdurepb.SubscribeRequest:
			request = m.GetOpen()
		}
		name := ""
		if m, ok := request.(interface{ GetEndpoint() string }); ok {
			name = m.GetEndpoint()
		}
		n := needOn(v, name, may...)
		if m, ok := request.(interface{ GetDurable() string }); ok {
			n.durable = m.GetDurable()
		}
		if n.durable != "" {
			return n
		}
		switch e := v.Endpoints[name]; m := request.(type) {
		case *perdurepb.BrowseRequest:
			n.all = true
		case *perdurepb.SubscribeOpen:
			if n.durable, n.chosen = e.DefaultDurable, true; m.GetSubscriber() != "" {
				n.durable = e.Subscribers[m.GetSubscriber()]
			}
		case *perdurepb.WatchKeysRequest:
			n.durable, n.chosen = e.DefaultDurable, true
		}
		return n
	}
}

// toDeclare is the rule for the calls that create or change a durable without a subscription. The administrators of a virtual host
// may write its topology, and each queue there needs a durable. So they may make these calls, but gain no other use of create-durables.
func toDeclare(v *catalog.View, request any) need {
	n := onEndpoint(realm.MayCreateDurables)(v, request)
	hasQueues := func(h realm.VirtualHost) bool {
		messages, _, _ := h.Stores()
		return messages == n.on.Endpoint
	}
	if v.Realm != nil && v.Realm.Security != nil && slices.ContainsFunc(v.Realm.VirtualHosts, hasQueues) {
		n.any = []realm.Permission{realm.MayCreateDurables, realm.MayAdminister}
	}
	return n
}

// needOn returns the need for one of the permissions on an endpoint.
func needOn(v *catalog.View, endpoint string, may ...realm.Permission) need {
	return need{any: may, on: v.EndpointObject(endpoint), what: fmt.Sprintf("endpoint %q", endpoint)}
}

// onClusterOfEndpoint is onEndpoint for a permission that grants give for clusters.
func onClusterOfEndpoint(may realm.Permission) rule {
	return func(v *catalog.View, request any) need {
		n := onEndpoint(may)(v, request)
		n.what = "the cluster of " + n.what
		if m, ok := request.(*perdurepb.JoinRequest); ok {
			n.group = m.GetName()
		}
		return n
	}
}

func administer(cluster, what string) need {
	return need{any: []realm.Permission{realm.MayAdminister}, on: realm.Object{Cluster: cluster}, what: what}
}

func onCluster(v *catalog.View, request any) need {
	name := ""
	switch m := request.(type) {
	case interface{ GetCluster() string }:
		name = m.GetCluster()
	case *perdurepb.LoadClusterRequest:
		name = m.GetOpen().GetCluster()
	}
	return administer(v.WholeName(name), fmt.Sprintf("cluster %q", name))
}

// onStore is for calls that name a store, and perhaps its cluster.
func onStore(v *catalog.View, request any) need {
	name := ""
	if m, ok := request.(interface{ GetStore() string }); ok {
		name = m.GetStore()
	}
	// A refusal tells neither the cluster of the store, nor whether the store exists.
	n := administer("", fmt.Sprintf("the cluster of store %q", name))
	n.on.Store = name
	if c, _ := v.StoreNamed(name); c != nil {
		n.on.Cluster = c.Defined()
	}
	return n
}

// onGroup is for calls that concern a cluster or, if they name none, the realm group.
func onGroup(v *catalog.View, request any) need {
	if m, ok := request.(interface{ GetCluster() string }); ok && m.GetCluster() == "" {
		return onRealm(realm.MayWriteRealm)(v, request)
	}
	return onCluster(v, request)
}

// onAllClusters is for calls that concern a whole server, or its files.
func onAllClusters(*catalog.View, any) need { return administer("", "all clusters") }

// permit returns why a client may not do something, or nil if it may.
func permit(v *catalog.View, who access.Principal, n need) *fault.Fault {
	if v == nil || v.Realm == nil {
		return nil
	}
	if who.Method == access.Setup && !v.Importing {
		return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED, "the realm is set up already")
	}
	if f := granted(v.Realm.Security, who, n); f != nil {
		return f
	}
	return reached(v, n)
}

// granted returns why the section security does not grant what a client needs, or nil.
func granted(s *realm.Security, who access.Principal, n need) *fault.Fault {
	if who.Method == access.Keeper {
		return kept(who.Keeps(), n)
	}
	if who.Method == access.Scheduler {
		if len(n.any) == 0 || n.backup || slices.Contains(n.any, realm.MayReadRealm) {
			return nil
		}
		return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED, "a scheduled backup has only the permission backup")
	}
	if s == nil || who.Method == access.Setup {
		return nil
	}
	if s.Inner(n.group) && slices.Contains(n.any, realm.MayCoordinate) { // the group of a virtual host's doors
		n.any = []realm.Permission{realm.MayAdminister}
	}
	if who.Method == access.Anonymous {
		return fault.Newf(perdurepb.Reason_REASON_UNAUTHENTICATED, "the realm has permissions, and the client has not shown who it is; give it a certificate, a user and password, or a token")
	}
	if len(n.any) == 0 || slices.ContainsFunc(n.any, func(p realm.Permission) bool { return s.Allows(who.Subject, p, n.on) }) {
		return nil
	}
	if n.backup && s.Allows(who.Subject, realm.MayBackup, realm.Object{}) || judgedByGateway(s, who, n) {
		return nil
	}
	if s.Inner(n.on.Endpoint) {
		return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED,
			"endpoint %q belongs to a virtual host, and user %q does not administer its cluster; no other grant reaches it", n.on.Endpoint, who.Name)
	}
	words := make([]string, len(n.any))
	for i, p := range n.any {
		words[i] = p.String()
	}
	what := strings.Join(words, " or ")
	if n.what != "" {
		what += " on " + n.what
	}
	return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED, "user %q does not have the permission %s; the section security of the realm definition must grant it%s", who.Name, what, tokenRoles(who))
}

// judgedByGateway reports whether a call publishes or receives for a connection of AMQP whose user has patterns. The gateway has checked the names.
func judgedByGateway(s *realm.Security, who access.Principal, n need) bool {
	if !s.HasPatterns(who.Subject, who.JudgedIn) {
		return false
	}
	messages, _, _ := realm.VirtualHost{Name: who.JudgedIn}.Stores()
	return n.on.Endpoint == messages && (slices.Contains(n.any, realm.MayPublish) || slices.Contains(n.any, realm.MaySubscribe))
}

// kept returns why the keeper of a virtual host may not do something, or nil.
func kept(v realm.VirtualHost, n need) *fault.Fault {
	messages, topology, letters := v.Stores()
	own := slices.Contains([]string{messages, topology, letters}, cmp.Or(n.on.Endpoint, n.on.Store))
	if len(n.any) == 0 || own && (n.group == "" || n.group == topology) {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED, "virtual host %q reaches only its own stores, and the group %q", v.Name, topology)
}

// rolesShown bounds the roles of a token that a refusal names.
const rolesShown = 8

// tokenRoles describes the roles of a client's token, as the end of a refusal. Providers spell roles
// in their own ways, and omit them if there are many.
func tokenRoles(who access.Principal) string {
	switch n := len(who.Roles); {
	case who.Method != access.Token:
		return ""
	case n == 0:
		return "; the token names no roles"
	case n > rolesShown:
		return fmt.Sprintf("; the token names the roles %.64q and %d more", who.Roles[:rolesShown], n-rolesShown)
	}
	return fmt.Sprintf("; the token names the roles %.64q", who.Roles)
}

// reached returns why an endpoint does not reach what a call reads, or nil. The answer does not
// depend on whether the durable exists.
func reached(v *catalog.View, n need) *fault.Fault {
	switch e := v.Endpoints[n.on.Endpoint]; {
	case !e.Confined:
	case n.all:
		return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED,
			"endpoint %q reaches only its own durables, and not the whole store; name one of them", e.Name).Because(cause.ConfinedEndpoint)
	case n.durable != "" && !e.Reaches(n.durable):
		return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED, "endpoint %q does not reach durable %.256q; its key durables in the realm definition must list it", e.Name, n.durable)
	}
	return nil
}

// permits returns why a user lacks something in the newest view, or nil.
func (gd *Guard) permits(who access.Principal, needs func(*catalog.View) need) error {
	if v := gd.Realm.View(); v != nil {
		if f := permit(v, who, needs(v)); f != nil {
			return f
		}
	}
	return nil
}

// PermitUser returns why a user may make no call at all, or nil.
func (gd *Guard) PermitUser(who access.Principal) error {
	return gd.permits(who, func(*catalog.View) need { return need{} })
}

// PermitAll returns why a user does not have a permission on the realm, or on all clusters.
func (gd *Guard) PermitAll(who access.Principal, p realm.Permission) error {
	n := need{any: []realm.Permission{p}}
	if p.OnCluster() {
		n.what = "all clusters"
	}
	return gd.permits(who, func(*catalog.View) need { return n })
}

// PermitOn returns why a user does not have a permission on an endpoint.
func (gd *Guard) PermitOn(who access.Principal, p realm.Permission, endpoint string) error {
	return gd.permits(who, func(v *catalog.View) need { return needThrough(v, who, p, endpoint) })
}

// PermitStore returns why a user may not administer the cluster of a store.
func (gd *Guard) PermitStore(who access.Principal, store string) error {
	return gd.permits(who, func(v *catalog.View) need { return onStore(v, &perdurepb.PurgeRequest{Store: store}) })
}
