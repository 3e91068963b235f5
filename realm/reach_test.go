package realm

import (
	"fmt"
	"strings"
	"testing"
)

// sharing returns a definition with the given endpoints of one store, and with a user shop.
func sharing(t *testing.T, endpoints, allow string) *Realm {
	t.Helper()
	r, err := Parse("realm.yaml", []byte(`realm: shop
clusters:
  - name: main
    services: [{name: a, server: s1}]
    stores: [{name: orders, durables: [{name: eu, type: shared}, {name: us, type: shared}, {name: till, type: shared}, {name: us.seats, type: map}]}]
endpoints: [`+endpoints+`]
security:
  users: [{name: admin, allow: [{may: [write-realm]}]}, {name: shop, allow: [`+allow+`]}]
`))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestReach(t *testing.T) {
	for keys, want := range map[string]string{
		"default_durable: eu":                  "eu eu.a us till",
		"default_durable: eu, durables: []":    "eu",
		"durables: null":                       "",
		"durables: ['eu.*', us]":               "eu.a us",
		"durables: ['*']":                      "eu eu.a us till",
		"subscribers: {a: till}, durables: []": "till",
	} {
		r := sharing(t, "{name: e, store: orders, "+keys+"}", "")
		document, err := Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		again, err := Parse("again.yaml", document)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, name := range []string{"eu", "eu.a", "us", "till"} {
			if again.Endpoints[0].Reaches(name) {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("an endpoint with %s reaches %v, want %s", keys, got, want)
		}
		confined := strings.Contains(keys, "durables")
		if changes := Diff(sharing(t, "{name: e, store: orders, default_durable: eu}", ""), r); confined != strings.Contains(fmt.Sprint(changes), "durables: all -> [") {
			t.Errorf("%s: the changes are %v", keys, changes)
		}
		if uses := Uses(r, "durables"); confined != (len(uses) == 1) {
			t.Errorf("%s: the key is used at %v", keys, uses)
		}
	}
}

func TestReachIsChecked(t *testing.T) {
	r := sharing(t, "{name: e, store: orders, durables: [ue]}", "")
	if w := r.Warnings(); len(w) == 0 || !strings.Contains(fmt.Sprint(w), `no durable "ue"`) {
		t.Errorf("a name that is mistyped: %v", w)
	}
	for _, e := range []Endpoint{{Confined: true, Durables: []string{"eu*"}}, {Confined: true, Durables: []string{""}}, {Durables: []string{"eu"}}} {
		e.Name, e.Store = "e", "orders"
		if r.Endpoints[0] = e; r.Validate() == nil {
			t.Errorf("%+v is valid", e)
		}
	}
}

func TestCheckReach(t *testing.T) {
	const eu, us = "{name: eu, store: orders, default_durable: eu}", ", {name: us, store: orders, default_durable: us}"
	for _, c := range []struct {
		endpoints, allow string
		warns            bool
	}{
		{eu + us, "{may: [subscribe], endpoints: [eu]}", true},
		{eu + us, "{may: [browse], endpoints: [eu]}, {may: [subscribe], endpoints: ['*']}", true},
		{eu + ", {name: us, store: orders, template: ftl.shared.template}", "{may: [create-durables], endpoints: [eu]}", true},
		{eu + us, "{may: [publish], endpoints: [eu]}", false},
		{eu + us, "{may: [subscribe], endpoints: [eu]}, {may: [subscribe], endpoints: [us]}", false},
		{eu + us, "{may: [subscribe], stores: [orders]}", false},
		{eu + ", {name: us, store: orders}", "{may: [subscribe], endpoints: [eu]}", false},
		{eu + ", {name: us, store: orders, default_durable: eu}", "{may: [subscribe], endpoints: [eu]}", false},
		{"{name: eu, store: orders, durables: [eu]}" + us, "{may: [subscribe, publish, create-durables], endpoints: [eu]}", false},
		{"{name: eu, store: orders, durables: [eu], template: ftl.shared.template}" + us, "{may: [create-durables], endpoints: [eu]}", true},
		{"{name: eu, store: orders, durables: [eu]}, {name: us, store: orders, durables: ['us.*']}", "{may: [publish], endpoints: [eu]}", true},
		{"{name: eu, store: orders, durables: [us.seats]}, {name: us, store: orders, durables: ['us.*']}", "{may: [publish], endpoints: [eu]}", false},
	} {
		got := CheckReach(sharing(t, c.endpoints, c.allow))
		if c.warns != (len(got) == 1) || c.warns && !(got[0].Warning && strings.Contains(got[0].Message, `on "eu" and not on "us"`)) || strings.Contains(fmt.Sprint(got), "%!") {
			t.Errorf("%s with %s: %v", c.endpoints, c.allow, got)
		}
	}
}

// The check ends early if there is much to say, or much to compare.
func TestCheckReachIsBounded(t *testing.T) {
	r := &Realm{Security: &Security{}}
	for i := range 5000 {
		name := fmt.Sprint("n", i)
		r.Endpoints = append(r.Endpoints, Endpoint{Name: name, Store: "orders", DefaultDurable: name})
		r.Security.Users = append(r.Security.Users, User{Name: name, Allow: []Grant{{May: []Permission{MaySubscribe}, Endpoints: []string{name}}}})
	}
	r.Security.index(nil)
	if got := CheckReach(r); len(got) != reachWarnings+1 {
		t.Errorf("%d warnings", len(got))
	}
	for i := range r.Security.Users {
		r.Security.Users[i].Allow[0].Endpoints = append([]string{"*"}, make([]string, 100)...)
	}
	if got := CheckReach(r); len(got) != 1 || !strings.Contains(got[0].Message, "further endpoints") {
		t.Errorf("a definition that is too large: %v", got)
	}
}
