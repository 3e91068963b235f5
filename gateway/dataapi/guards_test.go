//go:build integration

package dataapi

import (
	"encoding/base64"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/meter"
)

// The tests of this file take the routes from their table, so they cover a new route at once.

// grants has a user with all permissions on endpoints, and for each of them a user who lacks only that one.
func grants() string {
	all := []string{"publish", "subscribe", "browse", "create-durables"}
	text := "security:\n  users:\n    - {name: root, allow: [{may: [write-realm]}, {may: [" + strings.Join(all, ", ") + "], endpoints: ['*']}]}\n" +
		"    - {name: cook, allow: [{may: [publish, subscribe], endpoints: [orders]}]}\n"
	for i, p := range all {
		text += "    - {name: no-" + p + ", allow: [{may: [" + strings.Join(slices.Delete(slices.Clone(all), i, i+1), ", ") + "], endpoints: ['*']}]}\n"
	}
	return text
}

// guardedRoutes yields a request for each route that needs a login.
func guardedRoutes(yield func(route, string) bool) {
	for _, route := range routes {
		if !route.open && !yield(route, regexp.MustCompile(`\{\w+\}`).ReplaceAllString(route.pattern, "orders")) {
			return
		}
	}
}

// unread is a body that the server must not ask for.
type unread struct{ t *testing.T }

func (u unread) Read([]byte) (int, error) {
	u.t.Error("the server reads the body")
	return 0, io.ErrUnexpectedEOF
}

// announce announces a body, which the client sends only if the server begins to read it.
func announce(v visitor, request string, length int64) apitest.Answer {
	r := v.With("Expect", "100-continue").Prepare(request, unread{v.T})
	r.ContentLength = length
	return v.Send(r)
}

func TestEveryRouteRefusesBeforeItReads(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEveryRouteRefusesBeforeItReads)
}

func testEveryRouteRefusesBeforeItReads(t *testing.T) {
	a := apitest.NewAuthority(t)
	n := start(t, 1, a.Secure)[0]
	anonymous, forged := n.visit(a.Trusted()), n.visit(a.Trusted(apitest.NewAuthority(t).Issue("root")))
	announce(anonymous, "POST "+orders+"/messages", 1).Refused(401, "UNAUTHENTICATED", "--tls-ca")
	n.visit(nil).Ask("GET "+orders+"/messages", nil).Refused(400, "TLS", "https://")
	n.Apply(shop(1)+grants(), client.WithTLS(a.Trusted(a.Issue("root"))))
	users := map[string]visitor{}
	as := func(user string) visitor {
		if users[user].Transport == nil {
			users[user] = n.visit(a.Trusted(a.Issue(user)))
		}
		return users[user]
	}
	parts := []byte(`{"":0`)
	for i := range 1000 {
		parts = append(strconv.AppendInt(append(parts, `,"`...), int64(i), 36), `":0`...)
	}
	for route, request := range guardedRoutes {
		announce(anonymous, request, 1).Refused(401, "UNAUTHENTICATED", "who it is")
		announce(forged, request, 1).Refused(401, "UNAUTHENTICATED", "certificate")
		for _, p := range route.needs {
			announce(as("no-"+p.String()), request, 1).Refused(403, "PERMISSION_DENIED", p.String())
		}
		root, most := as("root"), int64(maxBody)
		if route.large {
			most = realm.DefaultMaxMessageSize/3*4 + aroundMessage
		}
		announce(root, request, most+1).Refused(413, "INVALID_ARGUMENT", fmt.Sprint(most))
		if raw := announce(root.With("Content-Type", bytesType), request, realm.DefaultMaxMessageSize+1); route.raw == "" {
			raw.Refused(415, "INVALID_ARGUMENT", jsonType)
		} else {
			raw.Refused(413, "INVALID_ARGUMENT", "send less")
		}
		announce(root.With("Content-Encoding", "gzip"), request, 1).Refused(415, "INVALID_ARGUMENT", "gzip")
		announce(root.With("Origin", "https://other.example", "Sec-Fetch-Site", "cross-site"), request, 1).Refused(403, "PERMISSION_DENIED", "origin")
		root.Ask(request, string(parts)+"}").Refused(400, "INVALID_ARGUMENT", "more than")
		root.Ask(request+"?unknown=1", nil).Refused(400, "INVALID_ARGUMENT", "unknown")
		places := func(most int64) {
			for k := range meter.Kinds {
				n.api.host.Meter().SetPlaces(k, most)
			}
		}
		places(0)
		announce(root, request, 1).Refused(503, "OVERLOADED", "another server")
		places(100)
	}
	if r := anonymous.Do("GET /readyz", nil); r.Proto != 2 {
		t.Errorf("HTTP/%d with TLS", r.Proto)
	}

	// The path of a transaction names no endpoint.
	both := `{"publish":[{"endpoint":"orders","messages":[{}]},{"endpoint":"bills","messages":[{}]}]}`
	as("cook").Ask("POST /v1/transactions", both).Refused(403, "PERMISSION_DENIED", "bills")
	as("root").Do("POST "+orders+"/messages?if_last=0", bodies("soup"))
	acked := object{"ack": []string{take(as("root"), 1)[0].Receipt}}
	as("no-subscribe").Ask("POST /v1/transactions", acked).Refused(403, "PERMISSION_DENIED", "subscribe")
	as("no-create-durables").Ask("PUT "+seats+"/keys/k", `{"body":1}`).Refused(403, "PERMISSION_DENIED", "create-durables")
	as("root").Do("PUT "+orders+"/durables/bar", nil)
	for _, texts := range [][]string{{`"no-browse"`, "GET " + orders + "/messages", `"refused"`}, {`"cook"`, "/v1/transactions", `"refused"`}, {`"root"`, "durable bar", `"done"`}} {
		eventually(t, fmt.Sprint("the audit log has ", texts), func() bool { return n.Audited(texts...) })
	}
	if n.Audited("durable bar", n.HTTPAddr()) {
		t.Error("the audit log has the address of the server in place of the caller's")
	}
}

func TestEveryRouteIsClosedWithoutARealm(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEveryRouteIsClosedWithoutARealm)
}

func testEveryRouteIsClosedWithoutARealm(t *testing.T) {
	v := open(apitest.InMemory(t, 1), func(c *server.Config) { c.Core += ",s2=127.0.0.1:2,s3=127.0.0.1:3" })[0].visit(nil)
	for _, request := range guardedRoutes {
		announce(v, request, 1).Refused(503, "REALM_FORMING", "")
	}
	if r := v.With("Host", "balancer.example").Ask("GET /readyz", nil); r.Status != 503 {
		t.Errorf("/readyz: %d %s", r.Status, r.Text)
	}
	v.Do("GET /livez", nil)
}

// The requests go to s1, which relays them to s2.
func TestWaitingRequestsEndWithTheirRights(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWaitingRequestsEndWithTheirRights)
}

func testWaitingRequestsEndWithTheirRights(t *testing.T) {
	const password, receive = "correct horse battery", "POST " + kitchen + "/receive?wait=1m"
	n := start(t, 3, nil)[0]
	issuers, sign := apitest.NewIssuer(t)
	definition := strings.Replace(shop(1), "server: s1", "server: s2", 1) + grants() + issuers
	must(admin.New(n.Connect()).AddUser(t.Context(), "cook", password))
	asRoot := client.WithCredentials(client.Token(sign("root", time.Hour)))
	must(admin.New(n.Connect()).AddUser(t.Context(), "root", password))
	n.Apply(definition, client.WithCredentials(client.Password("root", password)))
	v := n.visit(nil)
	eventually(t, "s1 knows the users", func() bool { return v.Ask("GET "+orders+"/messages", nil).Status == 401 })
	basic := func(password string) visitor {
		return v.With("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("cook:"+password)))
	}
	byToken := v.With("Authorization", "Bearer "+sign("cook", time.Hour))
	byToken.Do("POST "+orders+"/messages", bodies("soup"))
	take(basic(password), 1)

	// A token counts for a minute beyond its time. Its receive shares a stream with that of a longer token.
	lasting, expiring := byToken.Later(receive, nil), v.With("Authorization", "Bearer "+sign("cook", 2*time.Second-time.Minute)).Later(receive, nil)
	(<-expiring).Refused(401, "UNAUTHENTICATED", "expired")
	byPassword := basic(password).Later(receive, nil)
	n.awaitWaiting(2)
	if err := admin.New(n.Connect(asRoot)).ChangePassword(t.Context(), "cook", password+" staple"); err != nil {
		t.Fatal(err)
	}
	(<-byPassword).Refused(401, "UNAUTHENTICATED", "password")
	n.Apply(strings.Replace(definition, "[publish, subscribe], endpoints: [orders]", "[browse], endpoints: [orders]", 1), asRoot)
	(<-lasting).Refused(403, "PERMISSION_DENIED", "subscribe")

	// The shared client works again when the permission returns.
	n.Apply(definition, asRoot)
	eventually(t, "the user may publish again", func() bool { return byToken.Ask("POST "+orders+"/messages", bodies("salad")).Status == 200 })
	take(byToken, 1)

	guess := "wrong"
	eventually(t, "wrong passwords have to wait", func() bool {
		guess += "!"
		return basic(guess).Ask(receive, nil).Status == 429
	})
}
