package dataapi

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server"
)

// The tests of this file take the routes from their table, so they cover a new route at once.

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

// audited reports whether a line of the audit log has all the texts.
func (n *node) audited(texts ...string) bool {
	for line := range strings.Lines(string(must(os.ReadFile(filepath.Join(n.config.Data, "audit.log"))))) {
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
			return true
		}
	}
	return false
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
func (v visitor) announce(request string, length int64) result {
	r := v.with("Expect", "100-continue").prepare(request, unread{v.t})
	r.ContentLength = length
	return v.send(r)
}

func TestEveryRouteRefusesBeforeItReads(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	n := start(t, 1, a.secure)[0]
	anonymous, forged := n.visit(a.trusted()), n.visit(a.trusted(newAuthority(t).issue("root")))
	anonymous.announce("POST "+orders+"/messages", 1).refused(401, "UNAUTHENTICATED", "--tls-ca")
	n.visit(nil).ask("GET "+orders+"/messages", nil).refused(400, "TLS", "https://")
	n.apply(shop(1)+grants(), client.WithTLS(a.trusted(a.issue("root"))))
	users := map[string]visitor{}
	as := func(user string) visitor {
		if users[user].client == nil {
			users[user] = n.visit(a.trusted(a.issue(user)))
		}
		return users[user]
	}
	parts := []byte(`{"":0`)
	for i := range 1000 {
		parts = append(strconv.AppendInt(append(parts, `,"`...), int64(i), 36), `":0`...)
	}
	for route, request := range guardedRoutes {
		anonymous.announce(request, 1).refused(401, "UNAUTHENTICATED", "who it is")
		forged.announce(request, 1).refused(401, "UNAUTHENTICATED", "certificate")
		for _, p := range route.needs {
			as("no-"+p.String()).announce(request, 1).refused(403, "PERMISSION_DENIED", p.String())
		}
		root, most := as("root"), int64(maxBody)
		if route.large {
			most = realm.DefaultMaxMessageSize/3*4 + aroundMessage
		}
		root.announce(request, most+1).refused(413, "INVALID_ARGUMENT", fmt.Sprint(most))
		if raw := root.with("Content-Type", bytesType).announce(request, realm.DefaultMaxMessageSize+1); route.raw == "" {
			raw.refused(415, "INVALID_ARGUMENT", jsonType)
		} else {
			raw.refused(413, "INVALID_ARGUMENT", "send less")
		}
		root.with("Content-Encoding", "gzip").announce(request, 1).refused(415, "INVALID_ARGUMENT", "gzip")
		root.with("Origin", "https://other.example", "Sec-Fetch-Site", "cross-site").announce(request, 1).refused(403, "PERMISSION_DENIED", "origin")
		root.ask(request, string(parts)+"}").refused(400, "INVALID_ARGUMENT", "more than")
		root.ask(request+"?unknown=1", nil).refused(400, "INVALID_ARGUMENT", "unknown")
		for _, full := range []*room{n.api.working, n.api.waiting} {
			eventually(t, "all requests have ended", func() bool { return full.take(t.Context(), "", full.most, 0) })
		}
		root.announce(request, 1).refused(503, "OVERLOADED", "another server")
		n.api.working.give("", maxWorking)
		n.api.waiting.give("", maxWaiting)
	}
	if r := anonymous.do("GET /readyz", nil); r.proto != 2 {
		t.Errorf("HTTP/%d with TLS", r.proto)
	}

	// The path of a transaction names no endpoint.
	both := `{"publish":[{"endpoint":"orders","messages":[{}]},{"endpoint":"bills","messages":[{}]}]}`
	as("no-publish").ask("POST /v1/transactions", both).refused(403, "PERMISSION_DENIED", "orders")
	as("cook").ask("POST /v1/transactions", both).refused(403, "PERMISSION_DENIED", "bills")
	as("root").do("POST "+orders+"/messages?if_last=0", bodies("soup"))
	acked := object{"ack": []string{as("root").take(1)[0].Receipt}}
	as("no-subscribe").ask("POST /v1/transactions", acked).refused(403, "PERMISSION_DENIED", "subscribe")
	as("no-create-durables").ask("PUT "+seats+"/keys/k", `{"body":1}`).refused(403, "PERMISSION_DENIED", "create-durables")
	as("root").do("PUT "+orders+"/durables/bar", nil)
	for _, texts := range [][]string{{`"no-browse"`, "GET " + orders + "/messages", `"refused"`}, {`"cook"`, "/v1/transactions", `"refused"`}, {`"root"`, "durable bar", `"done"`}} {
		eventually(t, fmt.Sprint("the audit log has ", texts), func() bool { return n.audited(texts...) })
	}
	if n.audited("durable bar", n.HTTPAddr()) {
		t.Error("the audit log has the address of the server in place of the caller's")
	}
}

func TestEveryRouteIsClosedWithoutARealm(t *testing.T) {
	t.Parallel()
	v := open(t, 1, func(c *server.Config) { c.Core += ",s2=127.0.0.1:2,s3=127.0.0.1:3" })[0].visit(nil)
	for _, request := range guardedRoutes {
		v.announce(request, 1).refused(503, "REALM_FORMING", "")
	}
	if r := v.with("Host", "balancer.example").ask("GET /readyz", nil); r.status != 503 {
		t.Errorf("/readyz: %d %s", r.status, r.text)
	}
	v.do("GET /livez", nil)
}

// newIssuer returns the part of a security section that accepts tokens, and a function that signs them.
func newIssuer(t *testing.T) (section string, sign func(user string, valid time.Duration) string) {
	const url = "https://login.example"
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	keys := must(json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), Algorithm: "ES256"}}}))
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil))
	return fmt.Sprintf("  issuers: [{url: %q, audience: perdure, keys: %q}]\n", url, fileWith(t, keys)), func(user string, valid time.Duration) string {
		claims := jwt.Claims{Issuer: url, Audience: jwt.Audience{"perdure"}, Subject: user, Expiry: jwt.NewNumericDate(time.Now().Add(valid))}
		return "Bearer " + must(jwt.Signed(signer).Claims(claims).Serialize())
	}
}

// The requests go to s1, which relays them to s2.
func TestWaitingRequestsEndWithTheirRights(t *testing.T) {
	t.Parallel()
	const password, receive = "correct horse battery", "POST " + kitchen + "/receive?wait=1m"
	n := start(t, 3, nil)[0]
	issuers, sign := newIssuer(t)
	definition := strings.Replace(shop(1), "server: s1", "server: s2", 1) + grants() + issuers
	must(n.connect().Admin().AddUser(t.Context(), "cook", password))
	asRoot := client.WithCredentials(client.Token(strings.TrimPrefix(sign("root", time.Hour), "Bearer ")))
	must(n.connect().Admin().AddUser(t.Context(), "root", password))
	n.apply(definition, client.WithCredentials(client.Password("root", password)))
	v := n.visit(nil)
	eventually(t, "s1 knows the users", func() bool { return v.ask("GET "+orders+"/messages", nil).status == 401 })
	basic := func(password string) visitor {
		return v.with("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("cook:"+password)))
	}
	byToken := v.with("Authorization", sign("cook", time.Hour))
	byToken.do("POST "+orders+"/messages", bodies("soup"))
	basic(password).take(1)

	// A token counts for a minute beyond its time. Its receive shares a stream with that of a longer token.
	lasting, expiring := byToken.later(receive, nil), v.with("Authorization", sign("cook", 2*time.Second-time.Minute)).later(receive, nil)
	(<-expiring).refused(401, "UNAUTHENTICATED", "expired")
	byPassword := basic(password).later(receive, nil)
	n.awaitWaiting(2)
	if err := n.connect(asRoot).Admin().ChangePassword(t.Context(), "cook", password+" staple"); err != nil {
		t.Fatal(err)
	}
	(<-byPassword).refused(401, "UNAUTHENTICATED", "password")
	n.apply(strings.Replace(definition, "[publish, subscribe], endpoints: [orders]", "[browse], endpoints: [orders]", 1), asRoot)
	(<-lasting).refused(403, "PERMISSION_DENIED", "subscribe")

	// The shared client works again when the permission returns.
	n.apply(definition, asRoot)
	eventually(t, "the user may publish again", func() bool { return byToken.ask("POST "+orders+"/messages", bodies("salad")).status == 200 })
	byToken.take(1)

	guess := "wrong"
	eventually(t, "wrong passwords have to wait", func() bool {
		guess += "!"
		return basic(guess).ask(receive, nil).status == 429
	})
}
