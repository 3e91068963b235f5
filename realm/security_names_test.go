package realm

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

const withPatterns = `realm: shop
clusters: [{name: main, services: [{name: a, server: s1}]}]
amqp: {vhosts: [{name: /, cluster: main}, {name: other, cluster: main}]}
security:
  roles: [{name: auditors, allow: [{vhost: /, read: '^audit$'}]}]
  users:
    - {name: root, allow: [{may: [write-realm]}]}
    # the shop
    - name: shop
      allow:
        - {may: [read-realm]} # for its dashboard
        - %s
`

func TestPatternsCountOnlyForTheirNames(t *testing.T) {
	r, err := Parse("f", fmt.Appendf(nil, withPatterns, `{vhost: /, configure: '^shop\.', read: '^(?!secret)'}`))
	if err != nil {
		t.Fatal(err)
	}
	s, shop, token := r.Security, Subject{Name: "shop"}, Subject{Name: "x", Roles: []string{"auditors"}}
	for i, c := range []struct{ got, want bool }{
		{s.AllowsName(shop, "/", ToConfigure, "shop.a"), true}, {s.AllowsName(shop, "/", ToConfigure, "a.shop.a"), false},
		{s.AllowsName(shop, "/", ToRead, "a"), true}, {s.AllowsName(shop, "/", ToRead, "secret.a"), false},
		{s.AllowsName(shop, "/", ToWrite, "shop.a"), false}, {s.AllowsName(shop, "other", ToRead, "a"), false},
		{s.AllowsName(token, "/", ToRead, "audit"), true}, {s.HasPatterns(token, "other"), false}, {s.HasPatterns(shop, ""), false},
		{s.Allows(shop, MaySubscribe, Object{Endpoint: "amqp", Store: "amqp"}), false}, {s.AllowsSomewhere(shop, MaySubscribe), false},
	} {
		if c.got != c.want {
			t.Errorf("case %d is %v", i+1, c.got)
		}
	}
	if len(Uses(r, "patterns")) == 0 {
		t.Error("earlier releases would get the definition")
	}
}

func TestBadPatternsAreRefused(t *testing.T) {
	var costly []string
	for i := range 200 {
		costly = append(costly, fmt.Sprintf("{vhost: /, read: '%d(?:abc){1000}'}", i))
	}
	for grant, says := range map[string]string{
		`{vhost: /, read: '('}`:                               "allow[1].read: cannot be used as a pattern",
		`{vhost: /, write: 'a(?!b)'}`:                         "cannot be used as a pattern",
		`{vhost: /, read: '(aaaaaaaaaa){1000}'}`:              "too complex",
		"{vhost: /, read: " + strings.Repeat("a", 9000) + "}": "8 KiB",
		`{read: a}`: "vhost: is missing",
		`{may: [publish], endpoints: [amqp], vhost: /, read: a}`: "mixes two kinds",
		strings.Join(costly, "\n        - "):                     "too large together",
	} {
		_, err := Parse("f", fmt.Appendf(nil, withPatterns, grant))
		if _, ok := errors.AsType[*Problems](err); !ok || !strings.Contains(err.Error(), says) {
			t.Errorf("%.60s: got %.300v, want %q", grant, err, says)
		}
	}
}

func TestEditAccessKeepsComments(t *testing.T) {
	stored := fmt.Appendf(nil, withPatterns, `{vhost: /, read: a}`)
	same, err := EditAccess("f", stored, func(*Realm) error { return nil })
	if same != nil || err != nil {
		t.Fatalf("an edit without a change gives %q, %v", same, err)
	}
	const awkward = "^a: #'\"\\.\t[é]$"
	out, err := EditAccess("f", stored, func(r *Realm) error {
		r.Security.Users[1].Allow[1], r.Security.Users[1].Tags = Grant{VHost: "/", Write: awkward}, "007,two words"
		r.VirtualHosts = []VirtualHost{{Name: "/", Cluster: "main", Description: "true", ByteLimit: 1}}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	r, err := Parse("f", out)
	if err != nil || r.Security.Users[1].Allow[1].Write != awkward || strings.Count(string(out), "# ") != 2 || len(r.VirtualHosts) != 1 {
		t.Errorf("got %v and\n%s", err, out)
	}
}
