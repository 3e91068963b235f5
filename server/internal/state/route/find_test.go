package route

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
)

func TestOnlyReadersOfTheRealmLearnOfAStore(t *testing.T) {
	r, err := realm.Parse("", []byte(`realm: shop
clusters: [{name: main, services: [{name: a, server: s1}], stores: [{name: failed}, {name: orders}]}]
endpoints: [{name: orders, store: orders}]
security:
  users:
    - {name: admin, allow: [{may: [read-realm, write-realm]}]}
    - {name: app, allow: [{may: [publish], endpoints: ['*']}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	for user, want := range map[string]bool{"admin": true, "app": false} {
		advice := suggestEndpoint(&catalog.View{Realm: r}, access.Principal{Subject: realm.Subject{Name: user}}, "failed")
		if strings.Contains(advice, "a store has that name") != want {
			t.Errorf("%s gets the advice %q", user, advice)
		}
	}
}
