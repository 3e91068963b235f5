//go:build integration

package httpapi

import (
	"encoding/base64"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server"
)

// grants are the users of a secured realm. Each permission has a user of its name.
func grants() string {
	text := "security:\n  users:\n    - {name: root, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}, {may: [publish, browse, create-durables], endpoints: ['*']}]}\n" +
		"    - {name: keeper, allow: [{may: [administer], clusters: [main]}]}\n"
	for _, p := range realm.Permissions() {
		on := ", endpoints: [orders]"
		switch p {
		case "administer", "coordinate":
			on = ", clusters: ['*']"
		case "read-realm", "write-realm", "backup":
			on = ""
		}
		text += "    - {name: " + p + ", allow: [{may: [" + p + "]" + on + "}]}\n"
	}
	return text
}

// The requests go to s1, which relays those for the cluster to s2.
func TestEveryRouteNeedsItsPermission(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testEveryRouteNeedsItsPermission)
}

func testEveryRouteNeedsItsPermission(t *testing.T) {
	a := apitest.NewAuthority(t)
	nodes := start(t, 3, a.Secure)
	as := func(user string) visitor { return nodes[0].visit(a.Trusted(a.Issue(user))) }
	document := strings.Replace(shop(1), "server: s1", "server: s2", 1) + grants()
	as("root").Do("POST /realm/apply", object{"document": document})
	for _, n := range nodes {
		v := n.visit(a.Trusted())
		eventually(t, "the server knows the users", func() bool { return v.Do("GET /session", nil).At("secured") == "true" })
	}
	visitors := map[string]visitor{}
	for _, user := range append(realm.Permissions(), "keeper", "stranger", "root") {
		visitors[user] = as(user)
	}
	anonymous, forged := nodes[0].visit(a.Trusted()), nodes[0].visit(a.Trusted(apitest.NewAuthority(t).Issue("root")))
	names := strings.NewReplacer("{cluster}", "main", "{store}", "orders", "{durable}", "kitchen", "{endpoint}", "orders", "{client}", "nobody", "{revision}", "1", "{link}", "up", "{site}", "west")
	values := object{"service": "main-1", "messages": []any{object{}}, "document": document, "from_id": 1, "ids": []any{1}, "reset": true}
	for _, route := range routes {
		needs := needOf(route)
		if route.open != (needs == "nothing") {
			t.Errorf("%s needs %s", route.pattern, needs)
		}
		if route.open || slices.Contains(doorRoutes, route.name) { // see TestAMQPToolsNeedTheirPermissions
			continue
		}
		var body any
		if given := (object{}); strings.HasPrefix(route.pattern, "POST") {
			for _, name := range route.names() {
				if v, ok := values[name]; ok {
					given[name] = v
				}
			}
			body = given
		}
		request := names.Replace(route.pattern)
		anonymous.Ask(request, body).Refused(401, "UNAUTHENTICATED", "who it is")
		forged.Ask(request, body).Refused(401, "UNAUTHENTICATED", "certificate")
		for user, v := range visitors {
			r := v.Ask(request, body)
			if user != "root" && !slices.Contains(permitted[needs], user) {
				r.Request += " by " + user
				r.Refused(403, "PERMISSION_DENIED", user)
			} else if r.Status == 0 || r.Status == 401 || r.Status == 403 || r.Status >= 500 {
				t.Fatalf("%s by %s: %s", request, user, r.Text)
			}
		}
	}
	eventually(t, "the audit log of s2 names the user", func() bool {
		return audited(nodes[1:2], `"user":"keeper","method":"certificate","address":"127.0.0.1:`, `"SuspendCluster"`, `"done"`)
	})
	visitors["browse"].Do("GET /endpoints/orders/messages", nil).Has("messages.#", "2") // s1 has no service of the cluster
	visitors["keeper"].Do("GET /session", nil).Has("user", `"keeper"`, "realm", `"shop"`,
		"may", `{"read_realm":true,"write_realm":false,"administer_all":false,"administer":["main"],"publish":[],"browse":[]}`)
	visitors["publish"].Do("GET /session", nil).Has("may.read_realm", "false", "may.publish", `["orders"]`, "may.browse", "[]")
	for _, c := range []struct {
		by     visitor
		path   string
		status int
	}{
		{anonymous, "/metrics", 401}, {forged, "/metrics", 401}, {visitors["publish"], "/metrics", 403}, {visitors["read-realm"], "/metrics", 200},
		{anonymous, "/livez", 200}, {forged, "/livez", 200}, {anonymous, "/", 200},
	} {
		if r := c.by.Raw("GET "+c.path, nil); r.Status != c.status {
			t.Errorf("%s: %d %.200s, want %d", c.path, r.Status, r.Text, c.status)
		}
	}
}

func TestCertificateIsRequiredWithoutPermissions(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCertificateIsRequiredWithoutPermissions)
}

func testCertificateIsRequiredWithoutPermissions(t *testing.T) {
	a := apitest.NewAuthority(t)
	n := start(t, 1, a.Secure)[0]
	anonymous := n.visit(a.Trusted())
	anonymous.Ask("GET /status", nil).Refused(401, "UNAUTHENTICATED", "--tls-ca")
	anonymous.With("Authorization", basic("root", "any")).Ask("GET /status", nil).Refused(401, "UNAUTHENTICATED", "--tls-ca")
	anonymous.Do("GET /session", nil).Has("login_required", "true", "login", `["certificate"]`, "may.read_realm", "false")
	n.visit(a.Trusted(apitest.NewAuthority(t).Issue("root"))).Ask("GET /status", nil).Refused(401, "UNAUTHENTICATED", "not accepted")
	n.visit(a.Trusted(a.Issue("anyone"))).FromAfar().With("Host", "any.example").Do("GET /status", nil)
	eventually(t, "the audit log has the refusal", func() bool { return audited([]*node{n}, "GET /api/v1/status", `"refused"`) })
}

func TestMetricsNeedALoginBeyondLoopback(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		ca, insecure bool
		want         int
	}{{false, false, 401}, {true, false, 401}, {false, true, 200}} {
		testnet.Bubble(t, func(t *testing.T) {
			a := apitest.NewAuthority(t)
			n := start(t, 1, func(config *server.Config) {
				a.Secure(config)
				config.Insecure = c.insecure
				if !c.ca {
					config.TLSCA = ""
				}
			})[0]
			anonymous := n.visit(a.Trusted())
			own, far, probe := anonymous.Raw("GET /metrics", nil), anonymous.FromAfar().Raw("GET /metrics", nil), anonymous.FromAfar().Raw("GET /livez", nil)
			if own.Status != 200 || far.Status != c.want || probe.Status != 200 {
				t.Errorf("%+v: the own machine gets %d, another one %d, and its probe %d", c, own.Status, far.Status, probe.Status)
			}
		})
	}
}

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// loggedIn returns a visitor with the cookie of a new session.
func loggedIn(v visitor, credentials object) (visitor, *http.Cookie) {
	v.T.Helper()
	cookie := must(http.ParseSetCookie(v.Do("POST /session", credentials).Has("session", "true").Header.Get("Set-Cookie")))
	return v.With("Cookie", cookie.Name+"="+cookie.Value), cookie
}

func TestLogIn(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLogIn)
}

func testLogIn(t *testing.T) {
	const password = "correct horse battery"
	a := apitest.NewAuthority(t)
	n := start(t, 1, func(c *server.Config) { a.Secure(c); c.Insecure = true })[0]
	admin := admin.New(n.Connect(client.WithTLS(a.Trusted(a.Issue("root")))))
	issuers, sign := apitest.NewIssuer(t)
	must(admin.AddUser(t.Context(), "keeper", password))
	must(admin.ApplyRealm(t.Context(), []byte(shop(1)+grants()+issuers), "shop.yaml"))
	v := n.visit(a.Trusted())
	v.Do("GET /session", nil).Has("login_required", "true", "login", `["certificate","password","token"]`, "realm", `""`, "may.publish", "[]")
	for by, want := range map[*visitor]string{&v: "Basic", new(v.With("Sec-Fetch-Site", "same-origin")): "Bearer"} {
		if got := by.Ask("GET /status", nil).Header.Get("WWW-Authenticate"); !strings.HasPrefix(got, want) {
			t.Errorf("WWW-Authenticate: %s, want %s", got, want)
		}
	}
	v.With("Authorization", basic("keeper", password)).Do("GET /status", nil)
	v.With("Authorization", "Bearer "+sign("read-realm", time.Hour)).Do("GET /status", nil)
	v.Ask("POST /session", object{"token": sign("root", -time.Hour)}).Refused(401, "UNAUTHENTICATED", "expired")
	v.Ask("POST /session", object{"user": "keeper", "password": "wrong"}).Refused(401, "UNAUTHENTICATED", "wrong")

	byToken, _ := loggedIn(v, object{"token": sign("publish", time.Hour)})
	byToken.Do("GET /session", nil).Has("user", `"publish"`, "method", `"token"`)
	byToken.Ask("GET /status", nil).Refused(403, "PERMISSION_DENIED", "read-realm")
	byToken.Do("DELETE /session", nil)
	byToken.Ask("GET /status", nil).Refused(401, "UNAUTHENTICATED", "")

	keeper, cookie := loggedIn(v, object{"user": "keeper", "password": password})
	if !cookie.HttpOnly || !cookie.Secure || cookie.SameSite != http.SameSiteStrictMode {
		t.Errorf("the cookie is %v", cookie)
	}
	keeper.Do("POST /stores/orders/durables/kitchen/pause", nil)
	eventually(t, "the audit log names the user", func() bool {
		return audited([]*node{n}, `"user":"keeper","method":"password"`, `"PauseDurable"`) && audited([]*node{n}, `"user":"keeper"`, `"LogIn"`, `"refused"`)
	})
	second, _ := loggedIn(v, object{"user": "keeper", "password": password})

	// Without TLS, credentials count only from this machine.
	exposed := n.visit(nil).FromAfar()
	exposed.Do("GET /session", nil).Has("login", "[]")
	exposed.Ask("POST /session", object{"user": "keeper", "password": password}).Refused(401, "UNAUTHENTICATED", "without TLS")
	exposed.With("Cookie", second.Header.Get("Cookie")).Ask("GET /status", nil).Refused(401, "UNAUTHENTICATED", "without TLS")
	second.Ask("GET /status", nil).Refused(401, "UNAUTHENTICATED", "")

	if err := admin.ChangePassword(t.Context(), "keeper", password+" staple"); err != nil {
		t.Fatal(err)
	}
	keeper.Ask("GET /status", nil).Refused(401, "UNAUTHENTICATED", "changed")
	keeper.Do("GET /session", nil).Has("login_required", "true", "session", "false")
	guess := "wrong"
	eventually(t, "wrong passwords have to wait", func() bool {
		guess += "!"
		return v.Ask("POST /session", object{"user": "keeper", "password": guess}).Status == http.StatusTooManyRequests
	})
	if audited([]*node{n}, password) || audited([]*node{n}, cookie.Value) {
		t.Error("the audit log has a secret")
	}
}

func TestOtherPagesAreRefused(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOtherPagesAreRefused)
}

func testOtherPagesAreRefused(t *testing.T) {
	n := start(t, 1, func(c *server.Config) { c.OpsHosts = "Perdure.example, *.svc.example" })[0]
	v := n.visit(nil)
	const apply = "POST /realm/apply"
	body := object{"document": shop(1)}
	v.With("Origin", "http://other.example").Ask(apply, body).Refused(403, "PERMISSION_DENIED", "origin")
	v.With("Origin", "http://127.0.0.1:8080").Ask(apply, body).Refused(403, "PERMISSION_DENIED", "origin")
	v.With("Origin", "null").Ask("POST /backups", nil).Refused(403, "PERMISSION_DENIED", "origin")
	v.With("Sec-Fetch-Site", "same-site").With("Sec-Fetch-Dest", "document").Ask(apply, body).Refused(403, "PERMISSION_DENIED", "origin")
	v.With("Sec-Fetch-Site", "cross-site").Ask("GET /status", nil).Refused(403, "PERMISSION_DENIED", "origin")
	for _, kind := range []string{"text/plain", "application/x-www-form-urlencoded", "multipart/form-data"} {
		v.With("Content-Type", kind).Ask(apply, body).Refused(415, "INVALID_ARGUMENT", "application/json")
		v.With("Content-Type", kind).Ask("POST /backups", nil).Refused(415, "INVALID_ARGUMENT", "application/json")
	}
	for _, host := range []string{"other.example:7402", "localhost.other.example", "notsvc.example", "127.0.0.1.other.example"} {
		rebound := v.With("Host", host).With("Sec-Fetch-Site", "same-origin")
		rebound.Ask(apply, body).Refused(403, "PERMISSION_DENIED", "--ops-hosts")
		for path, want := range map[string]int{"/": 403, "/metrics": 403, prefix + "/session": 403, "/livez": 200} {
			if r := rebound.Raw("GET "+path, nil); r.Status != want {
				t.Errorf("%s of %s: %d, want %d", path, host, r.Status, want)
			}
		}
	}
	for _, host := range []string{"localhost:7402", "[::1]:7402", "[::1]", "perdure.EXAMPLE.:80", "s1.svc.example"} {
		v.With("Host", host).Do("GET /realm", nil).Has("revision", "0")
	}
	v.With("Origin", v.Origin).With("Sec-Fetch-Site", "same-origin").Do(apply, body)

	for _, request := range []string{"GET /", "GET " + prefix + "/status", "OPTIONS " + prefix + "/realm/apply", "GET /livez"} {
		h := v.With("Origin", "http://other.example").Raw(request, nil).Header
		policy := h.Get("Content-Security-Policy")
		if !strings.Contains(policy, "frame-ancestors 'none'") || strings.Contains(policy, "unsafe") || h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s has the headers %v", request, h)
		}
	}

	far := v.FromAfar()
	far.Ask("GET /status", nil).Refused(403, "PERMISSION_DENIED", "--open-admin-api")
	if r := far.With("Host", "scraped.example").Raw("GET /metrics", nil); r.Status != http.StatusOK {
		t.Errorf("metrics: %d %s", r.Status, r.Text)
	}
}

func TestNoAdminAPI(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNoAdminAPI)
}

func testNoAdminAPI(t *testing.T) {
	v := start(t, 1, func(c *server.Config) { c.NoAdminAPI = true })[0].visit(nil)
	for path, want := range map[string]int{"/": 404, prefix + "/status": 404, prefix + "/session": 404, "/metrics": 200, "/livez": 200, "/readyz": 200} {
		if r := v.Raw("GET "+path, nil); r.Status != want {
			t.Errorf("%s: %d, want %d", path, r.Status, want)
		}
	}
}

func TestOpenAdminAPI(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOpenAdminAPI)
}

func testOpenAdminAPI(t *testing.T) {
	n := start(t, 1, func(c *server.Config) { c.OpenAdminAPI = true })[0]
	n.visit(nil).FromAfar().Do("GET /realm", nil).Has("revision", "0")
}
