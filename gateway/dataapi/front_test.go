//go:build integration

package dataapi

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

func TestNamesInPaths(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNamesInPaths)
}

func testNamesInPaths(t *testing.T) {
	n, v := single(t)
	tildes := strings.NewReplacer("/v1/", "/v1/~/", "~", "~7E", "%", "~").Replace
	for _, name := range []string{"/", "a/b|c", "../../../durables/work", "https://example.com/a", "~2F%2F?#", `a\b;`} {
		for _, path := range []string{orders + "/durables/" + url.PathEscape(name), seats + "/keys/" + url.PathEscape(name)} {
			body := map[bool]any{true: object{"body": 1}}[strings.HasPrefix(path, seats)]
			v.Do("PUT "+tildes(path), body)
			if body != nil {
				v.Do("GET "+path, nil).Has("key", strconv.Quote(name))
			} else if must(n.Connect().Admin().EnsureDurable(t.Context(), "orders", name)) {
				t.Errorf("%s has not created the durable %q", tildes(path), name)
			}
			// Browsers do not encode |, and Go does unless the path is opaque.
			r := v.Prepare("DELETE "+path, nil)
			r.URL.Opaque = strings.ReplaceAll(path, "%7C", "|")
			if got := v.Send(r); got.Status != 200 {
				t.Errorf("DELETE %s: %s", r.URL.Opaque, got.Text)
			}
		}
	}
	v.Do("GET "+seats+"/keys", nil).Has("entries", "[]")
	v.Do("PUT "+seats+"/keys/%2E%2E", object{"body": 1})
	v.Do("GET "+tildes(seats+"/keys/_.."), nil).Has("key", `".."`)
	v.Ask("GET "+tildes(seats)+"/keys/~", nil).Refused(400, "INVALID_ARGUMENT", "empty name")

	// These are the paths that a caller sends, and those that nginx passes on.
	v.Do("PUT "+seats+"/keys/a/b", object{"body": 1})
	for sent, passed := range map[string]string{
		seats + "/keys/..%2F..%2F..%2F..%2Forders%2Fdurables%2Fkitchen": kitchen,
		seats + "/keys/a%2F%2Fb":              seats + "/keys/a/b",
		seats + "/keys/x/../a/b":              seats + "/keys/a/b",
		bills + "/maps/seats%2Fkeys%2Fa/keys": seats + "/keys/a/keys",

		seats + "/keys/../../../../../.." + seats + "/keys/a": seats + "/keys/a",
	} {
		for _, header := range []string{"X-Original-URI", "X-Envoy-Original-Path"} {
			v.With(header, "/perdure"+sent+"?timeout=1s").Ask("DELETE "+passed, nil).Refused(400, "INVALID_ARGUMENT", "a proxy has changed")
		}
	}
	for _, harmless := range []string{"//perdure" + seats + "/keys/a%2Fb?x=//", "/v1/perdure" + seats + "/keys/a%2Fb", "/v1/seats/a%20b", "/seat"} {
		v.With("X-Original-URI", harmless).Do("GET "+seats+"/keys/a/b", nil)
	}
}

func TestEventSourceGetsTemporaryFailuresAsEvents(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		forming := open(apitest.InMemory(t, 1), func(c *server.Config) { c.Core += ",s2=127.0.0.1:2,s3=127.0.0.1:3" })[0].visit(nil)
		forming.Ask("GET "+seats+"/watch", nil).Refused(503, "REALM_FORMING", "")
		source := forming.With("Accept", eventsType)
		source.Ask("GET "+seats+"/keys", nil).Refused(503, "REALM_FORMING", "")
		source.With("Origin", "https://other.example").Ask("GET "+seats+"/watch", nil).Refused(403, "PERMISSION_DENIED", "")
		openWatch(source, seats+"/watch").expect("error REALM_FORMING")
		if r := source.Do("GET "+seats+"/watch", nil); !strings.HasPrefix(r.Text, "retry: 1000\n") || !strings.HasSuffix(r.Text, "}\n\n") {
			t.Errorf("the stream is %q", r.Text)
		}
	})
}

func TestRefusedLoginsSayHowToContinue(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRefusedLoginsSayHowToContinue)
}

func testRefusedLoginsSayHowToContinue(t *testing.T) {
	const password, request = "correct horse battery", "GET /v1/endpoints/invented/messages"
	n := start(t, 1, nil)[0]
	must(admin.New(n.Connect()).AddUser(t.Context(), "root", password))
	n.Apply(shop(1)+grants(), client.WithCredentials(client.Password("root", password)))
	v := n.visit(nil)
	if got := v.Ask(request, nil).Refused(401, "UNAUTHENTICATED", "").Header.Get("WWW-Authenticate"); !strings.HasPrefix(got, "Basic ") {
		t.Errorf("the first challenge is %s", got)
	}
	eventually(t, "the audit log has the route without a name of the stranger", func() bool { return n.Audited("GET " + endpointPath + "/messages") })

	// Each failure doubles the pause. A caller who waits as told is not throttled again.
	for i, waited := 0, 0; waited < 2; i++ {
		guess := v.With("Authorization", "Basic "+base64.StdEncoding.EncodeToString(fmt.Append(nil, "root:", i)))
		if r := guess.Ask(request, nil); r.Status == 429 {
			waited = must(strconv.Atoi(r.Header.Get("Retry-After")))
			time.Sleep(time.Duration(waited) * time.Second)
			if r = guess.Ask(request, nil); r.Status != 401 {
				t.Fatalf("after %d s: %s", waited, r.Text)
			}
		}
	}
}
