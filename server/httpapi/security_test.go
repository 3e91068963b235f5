package httpapi

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server"
)

// authority signs the certificates of a test.
type authority struct {
	t    *testing.T
	by   *certs.Authority
	text []byte
}

func newAuthority(t *testing.T) *authority {
	by, pair, err := certs.NewAuthority("test", time.Now().Add(-time.Hour), 24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return &authority{t, by, pair.Cert}
}

func (a *authority) issue(name string) certs.Pair {
	return must(a.by.Issue(certs.Subject{Name: name, Hosts: []string{"127.0.0.1"}}, time.Now().Add(-time.Minute), time.Hour))
}

func fileWith(t *testing.T, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (a *authority) secure(c *server.Config) {
	own := a.issue(c.Name)
	c.TLSCert, c.TLSKey, c.TLSCA = fileWith(a.t, own.Cert), fileWith(a.t, own.Key), fileWith(a.t, a.text)
}

// trusted returns the configuration of a client that trusts a, and has the given certificate.
func (a *authority) trusted(own ...certs.Pair) *tls.Config {
	c := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	c.RootCAs.AppendCertsFromPEM(a.text)
	for _, p := range own {
		c.Certificates = append(c.Certificates, must(tls.X509KeyPair(p.Cert, p.Key)))
	}
	return c
}

// grants are the users of a secured realm. Each permission has a user of its name.
func grants() string {
	text := "security:\n  users:\n    - {name: root, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}, {may: [publish, browse], endpoints: ['*']}]}\n" +
		"    - {name: keeper, allow: [{may: [administer], clusters: [main]}]}\n"
	for _, p := range realm.Permissions() {
		on := ", endpoints: [orders]"
		switch p {
		case "administer", "coordinate":
			on = ", clusters: ['*']"
		case "read-realm", "write-realm":
			on = ""
		}
		text += "    - {name: " + p + ", allow: [{may: [" + p + "]" + on + "}]}\n"
	}
	return text
}

// permitted has the users that may use a route, by what docs/http-api.md says that it needs.
var permitted = map[string][]string{
	"`read-realm`":          {"read-realm", "write-realm", "administer", "keeper"},
	"`write-realm`":         {"write-realm"},
	"`administer`":          {"administer", "keeper"},
	"`administer` on `'*'`": {"administer"},
	"`administer` on `'*'`, and `write-realm`": {},
	"`publish`": {"publish"},
	"`browse`":  {"browse"},
}

// The requests go to s1, which relays those for the cluster to s2.
func TestEveryRouteNeedsItsPermission(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	a := newAuthority(t)
	nodes := start(t, 3, a.secure)
	as := func(user string) visitor { return nodes[0].visit(t, a.trusted(a.issue(user))) }
	document := strings.Replace(shop(1), "server: s1", "server: s2", 1) + grants()
	as("root").do("POST /realm/apply", object{"document": document})
	for _, n := range nodes {
		v := n.visit(t, a.trusted())
		eventually(t, "the server knows the users", func() bool { return v.do("GET /session", nil).at("secured") == "true" })
	}
	visitors := map[string]visitor{}
	for _, user := range append(realm.Permissions(), "keeper", "stranger", "root") {
		visitors[user] = as(user)
	}
	anonymous, forged := nodes[0].visit(t, a.trusted()), nodes[0].visit(t, a.trusted(newAuthority(t).issue("root")))
	names := strings.NewReplacer("{cluster}", "main", "{store}", "orders", "{durable}", "kitchen", "{endpoint}", "orders", "{client}", "nobody", "{revision}", "1", "{link}", "up", "{site}", "west")
	values := object{"service": "main-1", "messages": []any{object{}}, "document": document, "from_id": 1, "ids": []any{1}, "reset": true}
	documented := documentedRoutes(t)
	for _, route := range routes {
		needs := documented[route.pattern].needs
		if route.open != (needs == "nothing") {
			t.Errorf("%s needs %s", route.pattern, needs)
		}
		if route.open {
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
		anonymous.ask(request, body).refused(401, "UNAUTHENTICATED", "who it is")
		forged.ask(request, body).refused(401, "UNAUTHENTICATED", "certificate")
		for user, v := range visitors {
			r := v.ask(request, body)
			if user != "root" && !slices.Contains(permitted[needs], user) {
				r.request += " by " + user
				r.refused(403, "PERMISSION_DENIED", user)
			} else if r.status == 401 || r.status == 403 || r.status >= 500 {
				t.Fatalf("%s by %s: %s", request, user, r.text)
			}
		}
	}
	eventually(t, "the audit log of s2 names the user", func() bool {
		return audited(nodes[1:2], `"user":"keeper","method":"certificate","address":"127.0.0.1:`, `"SuspendCluster"`, `"done"`)
	})
	visitors["browse"].do("GET /endpoints/orders/messages", nil).has("messages.#", "2") // s1 has no service of the cluster
	visitors["keeper"].do("GET /session", nil).has("user", `"keeper"`, "realm", `"shop"`,
		"may", `{"read_realm":true,"write_realm":false,"administer_all":false,"administer":["main"],"publish":[],"browse":[]}`)
	visitors["publish"].do("GET /session", nil).has("may.read_realm", "false", "may.publish", `["orders"]`, "may.browse", "[]")
	for _, c := range []struct {
		by     visitor
		path   string
		status int
	}{
		{anonymous, "/metrics", 401}, {forged, "/metrics", 401}, {visitors["publish"], "/metrics", 403}, {visitors["read-realm"], "/metrics", 200},
		{anonymous, "/livez", 200}, {forged, "/livez", 200}, {anonymous, "/", 200},
	} {
		if r := c.by.raw("GET "+c.path, nil); r.status != c.status {
			t.Errorf("%s: %d %.200s, want %d", c.path, r.status, r.text, c.status)
		}
	}
}

func TestCertificateIsRequiredWithoutPermissions(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	n := start(t, 1, a.secure)[0]
	anonymous := n.visit(t, a.trusted())
	anonymous.ask("GET /status", nil).refused(401, "UNAUTHENTICATED", "--tls-ca")
	anonymous.with("Authorization", basic("root", "any")).ask("GET /status", nil).refused(401, "UNAUTHENTICATED", "--tls-ca")
	anonymous.do("GET /session", nil).has("login_required", "true", "login", `["certificate"]`, "may.read_realm", "false")
	n.visit(t, a.trusted(newAuthority(t).issue("root"))).ask("GET /status", nil).refused(401, "UNAUTHENTICATED", "not accepted")
	n.afar.Store(true)
	n.visit(t, a.trusted(a.issue("anyone"))).with("Host", "any.example").do("GET /status", nil)
	eventually(t, "the audit log has the refusal", func() bool { return audited([]*node{n}, "GET /api/v1/status", `"refused"`) })
}

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// newIssuer returns the part of a security section that accepts tokens, and a function that signs them.
func newIssuer(t *testing.T) (section string, sign func(user string, valid time.Duration) string) {
	const url = "https://login.example"
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	keys := must(json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), Algorithm: "ES256"}}}))
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil))
	return fmt.Sprintf("  issuers: [{url: %q, audience: perdure, keys: %q}]\n", url, fileWith(t, keys)), func(user string, valid time.Duration) string {
		claims := jwt.Claims{Issuer: url, Audience: jwt.Audience{"perdure"}, Subject: user, Expiry: jwt.NewNumericDate(time.Now().Add(valid))}
		return must(jwt.Signed(signer).Claims(claims).Serialize())
	}
}

// logIn returns a visitor with the cookie of a new session.
func (v visitor) logIn(credentials object) (visitor, *http.Cookie) {
	v.t.Helper()
	cookie := must(http.ParseSetCookie(v.do("POST /session", credentials).has("session", "true").header.Get("Set-Cookie")))
	return v.with("Cookie", cookie.Name+"="+cookie.Value), cookie
}

func TestLogIn(t *testing.T) {
	t.Parallel()
	const password = "correct horse battery"
	a := newAuthority(t)
	n := start(t, 1, func(c *server.Config) { a.secure(c); c.Insecure = true })[0]
	admin := n.connect(client.WithTLS(a.trusted(a.issue("root")))).Admin()
	issuers, sign := newIssuer(t)
	must(admin.AddUser(t.Context(), "keeper", password))
	must(admin.ApplyRealm(t.Context(), []byte(shop(1)+grants()+issuers), "shop.yaml"))
	v := n.visit(t, a.trusted())
	v.do("GET /session", nil).has("login_required", "true", "login", `["certificate","password","token"]`, "realm", `""`, "may.publish", "[]")
	if got := v.ask("GET /status", nil).header.Get("WWW-Authenticate"); !strings.HasPrefix(got, "Bearer") {
		t.Errorf("WWW-Authenticate: %s", got)
	}
	v.with("Authorization", basic("keeper", password)).do("GET /status", nil)
	v.with("Authorization", "Bearer "+sign("read-realm", time.Hour)).do("GET /status", nil)
	v.ask("POST /session", object{"token": sign("root", -time.Hour)}).refused(401, "UNAUTHENTICATED", "expired")
	v.ask("POST /session", object{"user": "keeper", "password": "wrong"}).refused(401, "UNAUTHENTICATED", "wrong")

	byToken, _ := v.logIn(object{"token": sign("publish", time.Hour)})
	byToken.do("GET /session", nil).has("user", `"publish"`, "method", `"token"`)
	byToken.ask("GET /status", nil).refused(403, "PERMISSION_DENIED", "read-realm")
	byToken.do("DELETE /session", nil)
	byToken.ask("GET /status", nil).refused(401, "UNAUTHENTICATED", "")

	keeper, cookie := v.logIn(object{"user": "keeper", "password": password})
	if !cookie.HttpOnly || !cookie.Secure || cookie.SameSite != http.SameSiteStrictMode {
		t.Errorf("the cookie is %v", cookie)
	}
	keeper.do("POST /stores/orders/durables/kitchen/pause", nil)
	eventually(t, "the audit log names the user", func() bool {
		return audited([]*node{n}, `"user":"keeper","method":"password"`, `"PauseDurable"`) && audited([]*node{n}, `"user":"keeper"`, `"LogIn"`, `"refused"`)
	})
	second, _ := v.logIn(object{"user": "keeper", "password": password})

	// Without TLS, credentials count only from this machine.
	n.afar.Store(true)
	exposed := n.visit(t, nil)
	exposed.do("GET /session", nil).has("login", "[]")
	exposed.ask("POST /session", object{"user": "keeper", "password": password}).refused(401, "UNAUTHENTICATED", "without TLS")
	exposed.with("Cookie", second.header.Get("Cookie")).ask("GET /status", nil).refused(401, "UNAUTHENTICATED", "without TLS")
	second.ask("GET /status", nil).refused(401, "UNAUTHENTICATED", "")
	n.afar.Store(false)

	if err := admin.ChangePassword(t.Context(), "keeper", password+" staple"); err != nil {
		t.Fatal(err)
	}
	keeper.ask("GET /status", nil).refused(401, "UNAUTHENTICATED", "changed")
	keeper.do("GET /session", nil).has("login_required", "true", "session", "false")
	guess := "wrong"
	eventually(t, "wrong passwords have to wait", func() bool {
		guess += "!"
		return v.ask("POST /session", object{"user": "keeper", "password": guess}).status == http.StatusTooManyRequests
	})
	if audited([]*node{n}, password) || audited([]*node{n}, cookie.Value) {
		t.Error("the audit log has a secret")
	}
}

func TestOtherPagesAreRefused(t *testing.T) {
	t.Parallel()
	n := start(t, 1, func(c *server.Config) { c.OpsHosts = "Perdure.example, *.svc.example" })[0]
	v := n.visit(t, nil)
	const apply = "POST /realm/apply"
	body := object{"document": shop(1)}
	v.with("Origin", "http://other.example").ask(apply, body).refused(403, "PERMISSION_DENIED", "origin")
	v.with("Origin", "http://127.0.0.1:8080").ask(apply, body).refused(403, "PERMISSION_DENIED", "origin")
	v.with("Origin", "null").ask("POST /backups", nil).refused(403, "PERMISSION_DENIED", "origin")
	v.with("Sec-Fetch-Site", "same-site").with("Sec-Fetch-Dest", "document").ask(apply, body).refused(403, "PERMISSION_DENIED", "origin")
	v.with("Sec-Fetch-Site", "cross-site").ask("GET /status", nil).refused(403, "PERMISSION_DENIED", "origin")
	for _, kind := range []string{"text/plain", "application/x-www-form-urlencoded", "multipart/form-data"} {
		v.with("Content-Type", kind).ask(apply, body).refused(415, "INVALID_ARGUMENT", "application/json")
		v.with("Content-Type", kind).ask("POST /backups", nil).refused(415, "INVALID_ARGUMENT", "application/json")
	}
	for _, host := range []string{"other.example:7402", "localhost.other.example", "notsvc.example", "127.0.0.1.other.example"} {
		rebound := v.with("Host", host).with("Sec-Fetch-Site", "same-origin")
		rebound.ask(apply, body).refused(403, "PERMISSION_DENIED", "--ops-hosts")
		for path, want := range map[string]int{"/": 403, "/metrics": 403, prefix + "/session": 403, "/livez": 200} {
			if r := rebound.raw("GET "+path, nil); r.status != want {
				t.Errorf("%s of %s: %d, want %d", path, host, r.status, want)
			}
		}
	}
	for _, host := range []string{"localhost:7402", "[::1]:7402", "[::1]", "perdure.EXAMPLE.:80", "s1.svc.example"} {
		v.with("Host", host).do("GET /realm", nil).has("revision", "0")
	}
	v.with("Origin", v.origin).with("Sec-Fetch-Site", "same-origin").do(apply, body)

	for _, request := range []string{"GET /", "GET " + prefix + "/status", "OPTIONS " + prefix + "/realm/apply", "GET /livez"} {
		h := v.with("Origin", "http://other.example").raw(request, nil).header
		policy := h.Get("Content-Security-Policy")
		if !strings.Contains(policy, "frame-ancestors 'none'") || strings.Contains(policy, "unsafe") || h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s has the headers %v", request, h)
		}
	}

	n.afar.Store(true)
	far := n.visit(t, nil)
	far.ask("GET /status", nil).refused(403, "PERMISSION_DENIED", "--open-admin-api")
	if r := far.with("Host", "scraped.example").raw("GET /metrics", nil); r.status != http.StatusOK {
		t.Errorf("metrics: %d %s", r.status, r.text)
	}
}

func TestNoAdminAPI(t *testing.T) {
	t.Parallel()
	v := start(t, 1, func(c *server.Config) { c.NoAdminAPI = true })[0].visit(t, nil)
	for path, want := range map[string]int{"/": 404, prefix + "/status": 404, prefix + "/session": 404, "/metrics": 200, "/livez": 200, "/readyz": 200} {
		if r := v.raw("GET "+path, nil); r.status != want {
			t.Errorf("%s: %d, want %d", path, r.status, want)
		}
	}
}

func TestOpenAdminAPI(t *testing.T) {
	t.Parallel()
	n := start(t, 1, func(c *server.Config) { c.OpenAdminAPI = true })[0]
	n.afar.Store(true)
	n.visit(t, nil).do("GET /realm", nil).has("revision", "0")
}

func TestLoginsAreLimitedForEachUser(t *testing.T) {
	s, now := newSessions(), time.Now()
	for i := range maxLogins + 1 {
		if got := s.mayBegin("ann", now); got != (i < maxLogins) {
			t.Fatalf("login %d: %v", i+1, got)
		}
	}
	if !s.mayBegin("bob", now) || !s.mayBegin("ann", now.Add(time.Minute)) {
		t.Error("the limit holds for another user, or in the next minute")
	}
}
