package realm

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheckLinkReach(t *testing.T) {
	for allow, warns := range map[string]bool{
		"{may: [subscribe], endpoints: [copy]}":                                     true,
		"{may: [browse], stores: [copy]}, {may: [publish], endpoints: [pay]}":       true,
		"{may: [publish], endpoints: [copy]}":                                       false,
		"{may: [subscribe], endpoints: [pay]}":                                      false,
		"{may: [subscribe], endpoints: [copy]}, {may: [browse], stores: [payroll]}": false,
	} {
		r, err := Parse("realm.yaml", []byte(`realm: shop
clusters: [{name: main, services: [{name: a, server: s1}], stores: [{name: hidden}, {name: payroll}, {name: copy}]}]
endpoints: [{name: pay, store: payroll}, {name: copy, store: copy}]
links: [{name: up, from: [hidden, payroll], to: copy}]
security:
  users: [{name: admin, allow: [{may: [write-realm]}]}, {name: shop, allow: [`+allow+`]}]
`))
		if err != nil {
			t.Fatal(err)
		}
		got := CheckLinkReach(r)
		const text = `user "shop" may read store "copy" and not store "payroll", but the link brings the messages of "payroll" there`
		if warns != (len(got) == 1) || warns && !(got[0].Warning && got[0].Line == 4 && strings.HasPrefix(got[0].Message, text)) {
			t.Errorf("with %s: %v", allow, got)
		}
	}
}

func TestCheckLinkReachIsBounded(t *testing.T) {
	r := &Realm{Security: &Security{Users: []User{{Name: "shop", Allow: []Grant{{May: []Permission{MayBrowse}, Stores: []string{"copy"}}}}}}}
	r.Endpoints = []Endpoint{{Name: "copy", Store: "copy"}}
	for i := range 100 {
		name := fmt.Sprint("n", i)
		r.Endpoints, r.Links = append(r.Endpoints, Endpoint{Name: name, Store: name}), append(r.Links, Link{From: []string{name}, To: []string{"copy"}})
	}
	r.Security.index(nil)
	if got := CheckLinkReach(r); len(got) != reachWarnings+1 {
		t.Errorf("%d warnings", len(got))
	}
}
