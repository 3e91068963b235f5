package realm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const beforeGrant = `realm: shop # ours
clusters: [{name: main, services: [{name: m, server: s1}]}]
amqp: {vhosts: [{name: /, cluster: main}, {name: billing, cluster: main}]}
security:
  users:
    - {name: admin, allow: [{may: [write-realm]}]} # on call
    - name: shop
      allow:
        - may: [publish]
          `

func TestGrantNamesVirtualHosts(t *testing.T) {
	for _, keys := range []string{"vhosts: [/, billing] # both", "vhosts: billing\n          endpoints: [amqp]"} {
		r, _ := readShort(t, three, beforeGrant+keys+"\n")
		if got := r.Security.Users[1].Allow[0].Endpoints; !slices.Equal(got, []string{"amqp", "amqp.billing"}) {
			t.Errorf("%s: the endpoints are %q", keys, got)
		}
	}
}

func TestAdviceAboutVirtualHosts(t *testing.T) {
	for document, want := range map[string]string{
		beforeGrant + "vhosts: [biling]":     `allow[0].vhosts[0]: there is no virtual host "biling"`,
		beforeGrant + "vhosts: ['*']":        "takes no pattern",
		beforeGrant + "vhosts: {a: b}":       "write a list",
		beforeGrant + "endpoints: [billing]": `write vhosts: [billing], or name its endpoint "amqp.billing"`,

		strings.Replace(beforeGrant, "name: /", "name: '%2F'", 1) + "vhosts: billing": `did you mean "/"?`,
	} {
		r, _, err := Read("f", []byte(document))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(r.Warnings())
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestSetAccess(t *testing.T) {
	const name = `a: "b" #c`
	on := Object{Endpoint: "amqp." + name}
	allow := []Grant{{May: []Permission{MaySubscribe}, Endpoints: []string{on.Endpoint}}}
	usual := beforeGrant + "endpoints: [amqp]\n"
	for _, document := range []string{
		usual, strings.ReplaceAll(usual, "\n", "\r\n"),
		`{"realm": "shop", "clusters": [{"name": "main", "services": [{"name": "m", "server": "s1"}]}],
		  "security": {"users": [{"name": "admin", "allow": [{"may": ["write-realm"]}]}, {"name": "shop"}]}}`,
	} {
		stored := []byte(strings.ReplaceAll(document, "\t", ""))
		out, err := SetAccess("f", stored, []VirtualHost{{Name: name, Cluster: "main"}}, []User{{Name: "shop", Allow: allow}, {Name: "007", Allow: allow}})
		if err != nil {
			t.Fatalf("%v\n%s", err, document)
		}
		r, err := Parse("f", out)
		if err != nil || r.VirtualStores()[on.Endpoint] == nil || strings.Contains(document, "# on call") != strings.Contains(string(out), "# on call") {
			t.Fatalf("%v\n%s", err, out)
		}
		for user, want := range map[string]bool{"shop": true, "007": true, "admin": false} {
			if got := r.Security.Allows(Subject{Name: user}, MaySubscribe, on); got != want {
				t.Errorf("%s may subscribe: %t\n%s", user, got, out)
			}
		}
	}
	if _, err := SetAccess("f", []byte(usual), []VirtualHost{{Name: "billing", Cluster: "main"}}, nil); err == nil {
		t.Error("a second virtual host of one name is accepted")
	}
}
