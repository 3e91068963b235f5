package realm_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/realm"
)

const shop = "realm: shop\nclusters:\n- name: main\n  services: [{name: m1, server: s1}]\n  stores:\n  - {name: orders}\n"

func mustDraft(t *testing.T, document string) *realm.Draft {
	t.Helper()
	d, err := realm.NewDraft("f", []byte(document))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// A draft gives the same text as Extend, step after step, and what Read finds in it.
func TestDraft(t *testing.T) {
	for _, document := range []string{
		shop, "\ufeff" + shop, strings.ReplaceAll(shop, "\n", "\r\n"), "endpoints: [] # für später\n" + shop, shop + "  - {name: old, message_limit: 010}\n",
		"{\n\t\"realm\": \"shop\",\n\t\"clusters\": [{\"name\": \"main\", \"services\": [{\"name\": \"m1\", \"server\": \"s1\"}]}]\n}",
	} {
		d, want := mustDraft(t, document), realm.Portable([]byte(document))
		for _, name := range []string{"a", "b", "c"} {
			list := []*realm.Addition{addition(name, name, "main", realm.BuiltinShared)}
			var err, wrong error
			d, err = d.Extend(list)
			if want, wrong = realm.Extend("f", want, list); err != nil || wrong != nil {
				t.Fatalf("%q: %v, %v", document, err, wrong)
			}
			r, stored, err := realm.Read("f", want)
			if err != nil || string(d.Document) != string(stored) || len(realm.Diff(r, d.Realm)) > 0 {
				t.Fatalf("got %q, want %q: %v", d.Document, stored, err)
			}
			want = stored
		}
	}
}

func TestDraftNamesTheLimit(t *testing.T) {
	d := mustDraft(t, shop)
	a := addition("new", "new", "main")
	a.Definition = fmt.Sprintf(`durables: [{name: d, type: shared, matcher: '{"a":"%s"}'}]`, strings.Repeat("x", 200))
	d.Document = append(d.Document, "#"+strings.Repeat("x", realm.MaxDocument-len(shop)-100)...)
	var wrong *realm.Problems
	if _, err := d.Extend([]*realm.Addition{a}); !errors.As(err, &wrong) || !strings.Contains(err.Error(), "split the realm") {
		t.Errorf("got %v", err)
	}
}
