//go:build integration

package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// regions has two endpoints of one store. The first one is confined.
const regions = `
realm: test
clusters:
  - name: main
    durability: async
    client_timeout: 1m
    services: [{name: main-1, server: s1}]
    stores:
      - name: orders
        durables: [{name: eu, type: shared}, {name: eu.spare, type: shared}, {name: eu.map, type: map}, {name: secret, type: shared}, {name: secret.map, type: map}]
endpoints:
  - {name: eu, store: orders, default_durable: eu, durables: ['eu.*'], template: ftl.shared.template}
  - {name: us, store: orders, default_durable: secret, template: ftl.shared.template}
`

// A confined endpoint refuses other durables in every call that names one, also without permissions.
func TestConfinedEndpoint(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testConfinedEndpoint)
}

func testConfinedEndpoint(t *testing.T) {
	n := start(t, regions)
	n.mustPublisher("us").stored(1, 1, bodies("order"))
	ensure := func(endpoint, durable string) (*perdurepb.SubscribeOpened, error) {
		return n.admin.EnsureDurable(n.ctx(), &perdurepb.SubscribeOpen{Endpoint: endpoint, Durable: durable, Kind: perdurepb.Kind_KIND_SHARED})
	}
	transact := func(head *perdurepb.Transaction, batches ...[]byte) *perdurepb.Error {
		return n.mustPublisher("eu").transact(1, 1, transactionOf(t, head, batches...)).GetError()
	}
	of := func(err error) *perdurepb.Error {
		if err == nil {
			return nil
		}
		return reasonOf(t, err)
	}
	// opened describes a durable as its subscribers know it.
	opened := func(durable string) *perdurepb.SubscribeOpened {
		s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "us", Durable: durable})
		s.say(&perdurepb.SubscribeRequest{Close: true})
		_ = s.end() // only the end matters
		return s.opened
	}
	// Each call gets the name of a shared durable. That name with a suffix is a map.
	for name, call := range map[string]func(durable string) *perdurepb.Error{
		"subscribe": func(d string) *perdurepb.Error {
			_, err := n.subscriber(&perdurepb.SubscribeOpen{Endpoint: "eu", Durable: d})
			return of(err)
		},
		"create by subscribing": func(d string) *perdurepb.Error {
			_, err := n.subscriber(&perdurepb.SubscribeOpen{Endpoint: "eu", Durable: d + ".new", Kind: perdurepb.Kind_KIND_SHARED})
			return of(err)
		},
		"ensure": func(d string) *perdurepb.Error {
			_, err := ensure("eu", d+".ensured")
			return of(err)
		},
		"change": func(d string) *perdurepb.Error {
			must(ensure("us", d+".changed"))
			_, err := n.admin.ChangeDurable(n.ctx(), &perdurepb.ChangeDurableRequest{Endpoint: "eu", Durable: d + ".changed", Matcher: "{}"})
			return of(err)
		},
		"unsubscribe by id": func(d string) *perdurepb.Error {
			_, err := n.admin.Unsubscribe(n.ctx(), &perdurepb.UnsubscribeRequest{Endpoint: "eu", DurableId: must(ensure("us", d+".made")).GetDurableId(), Durable: "eu.made"})
			return of(err)
		},
		"unsubscribe once": func(d string) *perdurepb.Error {
			must(ensure("us", d+".once"))
			_, err := n.admin.UnsubscribeOnce(n.ctx(), &perdurepb.UnsubscribeOnceRequest{Endpoint: "eu", Durable: d + ".once", Key: []byte("k")})
			return of(err)
		},
		"browse": func(d string) *perdurepb.Error {
			_, err := must(n.messages.Browse(n.ctx(), &perdurepb.BrowseRequest{Endpoint: "eu", Durable: d})).Recv()
			return of(err)
		},
		"get keys": func(d string) *perdurepb.Error {
			_, err := n.messages.GetKeys(n.ctx(), &perdurepb.GetKeysRequest{Endpoint: "eu", Durable: d + ".map"})
			return of(err)
		},
		"watch keys": func(d string) *perdurepb.Error {
			_, err := must(n.messages.WatchKeys(n.ctx(), &perdurepb.WatchKeysRequest{Endpoint: "eu", Durable: d + ".map"})).Recv()
			return of(err)
		},
		"acknowledge by id": func(d string) *perdurepb.Error {
			o := opened(d)
			return transact(&perdurepb.Transaction{Acked: []*perdurepb.Transaction_Acked{{Endpoint: "eu", DurableId: o.DurableId, Lineage: o.Lineage, Durable: "eu", Ranges: []uint64{1, 1}}}})
		},
		"acknowledge by name": func(d string) *perdurepb.Error {
			return transact(&perdurepb.Transaction{Acked: []*perdurepb.Transaction_Acked{{Endpoint: "eu", Durable: d, LastingLineage: opened(d).LastingLineage, Ranges: []uint64{1, 1}}}})
		},
		"put a key": func(d string) *perdurepb.Error {
			batch := messagesOf(&message.Message{Key: "k"})
			return transact(&perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{{Endpoint: "eu", Durable: d + ".map"}}}, batch)
		},
		"delete a key": func(d string) *perdurepb.Error {
			return transact(&perdurepb.Transaction{Deletes: []*perdurepb.Transaction_Keys{{Endpoint: "eu", Durable: d + ".map", Keys: []string{"k"}}}})
		},
		"test a key": func(d string) *perdurepb.Error {
			return transact(&perdurepb.Transaction{Conditions: []*perdurepb.Transaction_Condition{{Endpoint: "eu", Durable: d + ".map", Key: "none"}}})
		},
	} {
		if e := call("eu"); e != nil && e.Reason != perdurepb.Reason_REASON_CONFLICT { // only one acknowledgement finds the message
			t.Errorf("%s, its own durable: %v", name, e)
		}
		if e := call("secret"); e.GetReason() != perdurepb.Reason_REASON_PERMISSION_DENIED || strings.HasSuffix(name, "by id") && strings.Contains(e.Message, "secret") {
			t.Errorf("%s, another durable: %v", name, e)
		}
	}
	_, err := must(n.messages.Browse(n.ctx(), &perdurepb.BrowseRequest{Endpoint: "eu"})).Recv()
	wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED)
	if got := must(n.admin.ListStores(n.ctx(), &perdurepb.ListStoresRequest{Store: "orders"})).GetStores()[0].GetEndpoints(); got[0] != "us" {
		t.Errorf("the store lists the endpoints %v; tools need one first that reaches everything", got)
	}

	// A subscriber of the default durable follows the endpoint when that reaches the durable no longer.
	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "eu"})
	n.apply(replace(t, regions, "default_durable: eu,", "default_durable: eu.spare,"))
	wantReason(t, s.end(), perdurepb.Reason_REASON_NOT_LEADER)

	// The key outlasts a restart.
	n.stop()
	n = open(t, n.config)
	n.until("it is ready", func() bool { return len(n.Report.Unready()) == 0 })
	_, err = ensure("eu", "secret")
	wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED)
}

// A refusal names the one permission that the call lacks, and nothing that the user may not know.
func TestRefusalsTellWhatIsMissing(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRefusalsTellWhatIsMissing)
}

func testRefusalsTellWhatIsMissing(t *testing.T) {
	r := startReviewed(t)
	r.define(reviewedGrant, "{may: [publish, subscribe], endpoints: [flights, 'in-*']}", "name: inner,", "name: inbound,",
		"name: sandbox, store", "name: in-box, store", "audience: perdure", "audience: perdure, roles_claim: groups")
	ctx, c := r.ctx(), r.connect("app")
	refused := func(err error, want string) {
		t.Helper()
		if !errors.Is(err, client.ErrPermissionDenied) || !strings.Contains(err.Error(), "the permission "+want+";") {
			t.Errorf("%v; want the permission %s", err, want)
		}
	}
	_, err := c.Publisher(ctx, "inbound")
	refused(err, `publish on endpoint "inbound"`)
	_, err = c.Subscribe(ctx, "inbound")
	refused(err, `subscribe on endpoint "inbound"`)
	_, err = c.Lock(ctx, "inbound", "L")
	refused(err, `coordinate on the cluster of endpoint "inbound"`)
	_, err = c.Tx().Publish("inbound", &message.Message{}).Commit(ctx)
	refused(err, `publish on endpoint "inbound"`)
	_, err = c.Tx().Publish("flights", &message.Message{}).Publish("inbound", &message.Message{}).Commit(ctx)
	refused(err, `publish on endpoint "inbound"`)
	_, err = c.Tx().Publish("flights", &message.Message{}).Fenced(client.Fence{Lock: true, Name: "L", Token: 1}).Commit(ctx)
	refused(err, `coordinate on the cluster of endpoint "flights"`)

	app := r.with(r.bearer("app", time.Hour))
	for _, store := range []string{"payroll", "nothing"} {
		_, err = r.admin.Purge(app, &perdurepb.PurgeRequest{Store: store})
		if e := wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED); !strings.Contains(e.Message, `on the cluster of store "`+store+`";`) || !strings.HasSuffix(e.Message, "names no roles") {
			t.Error(e.Message)
		}
	}
	_, err = r.messages.Resolve(app, &perdurepb.ResolveRequest{Endpoint: "in-bix"})
	if e := wantReason(t, err, perdurepb.Reason_REASON_NO_SUCH_ENDPOINT); !strings.Contains(e.Message, `"in-box"`) {
		t.Errorf("a name that the user may know is not suggested: %s", e.Message)
	}
	_, resolved := r.messages.Resolve(app, &perdurepb.ResolveRequest{Endpoint: "in-bound"})
	_, read := r.messages.GetKeys(app, &perdurepb.GetKeysRequest{Endpoint: "in-bound"})
	for _, err := range []error{resolved, read} {
		if e := wantReason(t, err, perdurepb.Reason_REASON_NO_SUCH_ENDPOINT); strings.Contains(e.Message, "inbound") {
			t.Errorf("a foreign name is suggested: %s", e.Message)
		}
	}

	by := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: r.tokens.key}, (&jose.SignerOptions{}).WithHeader("kid", "k")))
	claims := map[string]any{"iss": tokenIssuer, "aud": "perdure", "sub": "ann", "exp": time.Now().Add(time.Hour).Unix(), "groups": []string{"/operators"}}
	_, err = r.admin.GetRealm(r.with("Bearer "+must(jwt.Signed(by).Claims(claims).Serialize())), &perdurepb.GetRealmRequest{})
	if e := wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED); !strings.Contains(e.Message, `the roles ["/operators"]`) {
		t.Errorf("the roles of the token are missing: %s", e.Message)
	}
}

func TestPlanWarnsOfSharedDurables(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPlanWarnsOfSharedDurables)
}

func testPlanWarnsOfSharedDurables(t *testing.T) {
	n := start(t, regions)
	const users = "security:\n  users: [{name: admin, allow: [{may: [write-realm]}]}, {name: shop, allow: [{may: [subscribe], endpoints: [eu]}]}]\n"
	for document, want := range map[string]bool{regions: false, replace(t, regions, " durables: ['eu.*'],", ""): true} {
		plan := must(n.admin.PlanRealm(n.ctx(), &perdurepb.PlanRealmRequest{Document: []byte(document + users)}))
		if strings.Contains(plan.String(), "reaches all durables") != want {
			t.Errorf("%v; want a warning: %v", plan.GetWarnings(), want)
		}
	}
}

func TestApplyWarnsOfSharedDurables(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testApplyWarnsOfSharedDurables)
}

func testApplyWarnsOfSharedDurables(t *testing.T) {
	n := start(t, regions)
	const password = "correct horse"
	const users = "security:\n  users: [{name: admin, allow: [{may: [write-realm]}]}, {name: shop, allow: [{may: [subscribe], endpoints: [eu]}]}]\n"
	ctx := n.as("admin", password)
	must(n.admin.PutUser(ctx, &perdurepb.PutUserRequest{Name: "admin", Hash: passwords.Hash([]byte(password))}))
	applied := must(n.admin.ApplyRealm(ctx, &perdurepb.ApplyRealmRequest{Document: []byte(replace(t, regions, " durables: ['eu.*'],", "") + users)}))
	if !strings.Contains(fmt.Sprint(applied.GetWarnings()), "reaches all durables") {
		t.Errorf("the warnings are %v", applied.GetWarnings())
	}
}

// Ids of durables repeat in other clusters, and names in other stores. So a client must not apply its
// knowledge of an endpoint's earlier store to the next one.
func TestEndpointMovesToAnotherCluster(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEndpointMovesToAnotherCluster)
}

func testEndpointMovesToAnotherCluster(t *testing.T) {
	definition := func(store string) string {
		return `realm: test
clusters:
  - {name: main, durability: async, services: [{name: main-1, server: s1}], stores: [{name: a}]}
  - {name: other, durability: async, services: [{name: other-1, server: s1}], stores: [{name: b}]}
endpoints:
  - {name: moves, store: ` + store + `, template: ftl.shared.template}
  - {name: stays, store: b, template: ftl.shared.template}
`
	}
	n := start(t, definition("a"))
	c := must(n.connectTo(n.ClientAddr(), client.WithName(strings.Repeat("long", 2000))))
	defer func() { _ = c.Close(n.ctx()) }() // its streams have served
	ensure := func(endpoint, durable string) *perdurepb.SubscribeOpened {
		return must(n.admin.EnsureDurable(n.ctx(), &perdurepb.SubscribeOpen{Endpoint: endpoint, Durable: durable, Kind: perdurepb.Kind_KIND_SHARED}))
	}
	mine, victim := ensure("moves", "mine"), ensure("stays", "victim")
	if r := must(c.Tx().Publish("moves", &message.Message{}).Commit(n.ctx())); r[0].Store != "a" {
		t.Errorf("the first receipt names store %s", r[0].Store)
	}

	n.apply(definition("b"))
	n.Guard.Review(n.Realm.View())
	for _, m := range []*perdurepb.UnsubscribeRequest{{Durable: mine.Durable}, {Durable: victim.Durable, Store: mine.Store}} {
		m.Endpoint, m.DurableId = "moves", victim.DurableId
		_, err := n.admin.Unsubscribe(n.ctx(), m)
		wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
	}
	receipts, err := c.Tx().Publish("moves", &message.Message{}).Commit(n.ctx())
	for errors.Is(err, client.ErrOutcomeUnknown) && n.ctx().Err() == nil { // its stream was ending
		receipts, err = c.Tx().Publish("moves", &message.Message{}).Commit(n.ctx())
	}
	if err != nil || receipts[0].Store != "b" {
		t.Errorf("after the move: %v, %v", receipts, err)
	}
}

// Without templates, a confined endpoint shows only the messages that others have chosen for its durables.
func TestEndpointWithoutTemplatesChangesNoMatcher(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEndpointWithoutTemplatesChangesNoMatcher)
}

func testEndpointWithoutTemplatesChangesNoMatcher(t *testing.T) {
	n := start(t, replace(t, regions, "['eu.*'], template: ftl.shared.template", "['eu.*']"))
	c, ctx := clientOf(t, n), t.Context()
	const own = `{"region":"eu"}`
	must(c.Admin().EnsureDurable(ctx, "us", "eu.made", client.Shared(), client.Match(own)))
	wantError(t, second(c.ChangeDurable(ctx, "eu", "eu.made", client.Match("{}"))), client.ErrNoTemplate, "another matcher")
	if d := must(c.ChangeDurable(ctx, "eu", "eu.made")); d.Matcher != own {
		t.Errorf("the matcher is %q", d.Matcher)
	}
}
