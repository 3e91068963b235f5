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
		for i, name := range []string{"a", "b", "yes", "c", "d", "7 > 6", "e", "f", "g", "h", "i", "j", "k"} {
			list := []*realm.Addition{addition(name, name, "main", realm.BuiltinShared)}
			switch {
			case i == 3:
				list[0].Store = "a" // only the endpoints get a line
			case i == 7:
				list = append(list, addition("too", "too", "main"))
			case i > 10:
				list[0].Definition = "byte_limit: 1GiB"
			case i > 7:
				list[0].Definition = "read_write: []\ndurables: [{name: d, type: shared, matcher: '{ \"a\": 1 }'}]"
			}
			var err, wrong error
			d, err = d.Extend(list)
			if want, wrong = realm.Extend("f", want, list); err != nil || wrong != nil {
				t.Fatalf("%q: %v, %v", document, err, wrong)
			}
			r, stored, err := realm.Read("f", want)
			if err != nil || string(d.Document) != string(stored) || len(realm.Diff(r, d.Realm)) > 0 || len(realm.Uses(r, "read_write")) > 0 && len(realm.Uses(d.Realm, "read_write")) == 0 {
				t.Fatalf("got %q, want %q: %v", d.Document, stored, err)
			}
			want = stored
		}
	}
}

// A step like the one before reads nothing. So it costs a fraction of a reading, at every size.
func TestDraftContinuesWithoutReading(t *testing.T) {
	for _, n := range []int{100, 800} {
		var list []*realm.Addition
		for i := range n {
			list = append(list, addition(fmt.Sprint("e", i), fmt.Sprint("e", i), "main", realm.BuiltinShared))
		}
		d, err := mustDraft(t, shop).Extend(list)
		if err != nil {
			t.Fatal(err)
		}
		reading := testing.AllocsPerRun(1, func() { _, _, err = realm.Read("f", d.Document) })
		step := testing.AllocsPerRun(1, func() { _, err = d.Extend([]*realm.Addition{addition("new", "new", "main", realm.BuiltinShared)}) })
		if err != nil || step > reading/2 {
			t.Errorf("%d endpoints: a step allocates %v objects, and a reading %v: %v", n, step, reading, err)
		}
	}
}

func TestDraftNamesTheLimit(t *testing.T) {
	d := mustDraft(t, "#"+strings.Repeat("x", realm.MaxDocument-len(shop)-200)+"\n"+shop)
	var err error
	for i := 0; err == nil; i++ {
		if len(d.Document) > realm.MaxDocument {
			t.Fatalf("the document has %d bytes", len(d.Document))
		}
		d, err = d.Extend([]*realm.Addition{addition(fmt.Sprint("e", i), "orders", "")})
	}
	if wrong := (*realm.Problems)(nil); !errors.As(err, &wrong) || !strings.Contains(err.Error(), "split the realm") {
		t.Errorf("got %v", err)
	}
}
