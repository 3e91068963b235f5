package realm

import (
	"fmt"
	"testing"
)

func TestNewBooleansAreSpelledOut(t *testing.T) {
	const format = `realm: shop
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores:
      - {name: orders, durables: [{name: old, type: shared, matcher: '{"paid":true}'}%s]}
      - {name: copies}
%s`
	old := fmt.Appendf(nil, format, "", "")
	present, err := Parse("", old)
	if err != nil {
		t.Fatal(err)
	}
	typed := fmt.Appendf(nil, format, ", {name: new, type: shared, matcher: {paid: true}}", "links: [{name: up, from: orders, to: copies, matcher: {paid: false}}]")
	for safe, want := range map[bool]string{
		false: `{"paid":true} {"paid":true} {"paid":false}`,
		true:  `{"paid":true} {"paid":{"truthy":true}} {"paid":{"truthy":false}}`,
	} {
		_, document, err := Site{Present: present, Document: old, SafeDefaults: safe}.Read("", typed)
		if err != nil {
			t.Fatal(err)
		}
		stored, err := Parse("", document)
		if err != nil {
			t.Fatal(err)
		}
		_, s := stored.Store("orders")
		if got := s.Durable("old").Matcher + " " + s.Durable("new").Matcher + " " + stored.Links[0].Matcher; got != want {
			t.Errorf("safe defaults %v: the stored matchers are %s, want %s", safe, got, want)
		}
	}
	// A stored document that is applied again keeps its meaning, with and without the old durable.
	for site, want := range map[*Site]string{
		{SafeDefaults: true}:                   `{"paid":{"exists":true}}`,
		{SafeDefaults: true, Present: present}: `{"paid":true}`,
	} {
		r, _, err := site.Read("", SpellOutMatchers(old))
		if err != nil {
			t.Fatal(err)
		}
		if _, s := r.Store("orders"); s.Durable("old").Matcher != want {
			t.Errorf("the old matcher has become %s, want %s", s.Durable("old").Matcher, want)
		}
	}
	if plain := []byte("realm:   shop\n"); string(SpellOutMatchers(plain)) != string(plain) {
		t.Error("a document without matchers was changed")
	}
}
