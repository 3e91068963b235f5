package backup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// withLinks returns a definition with a cluster for each store, which has its name and keeps all messages.
func withLinks(links string, stores ...string) string {
	text := "realm: r\nlinks: [" + links + "]\nclusters:\n"
	for _, s := range stores {
		text += fmt.Sprintf("  - {name: %s, durability: async, suspend_grace: 1ms, services: [{name: %[1]s-1, server: s1}],\n"+
			"     stores: [{name: %[1]s, endpoint: true, durables: [{name: keep, type: standard}]}]}\n", s)
	}
	return text
}

func TestOrder(t *testing.T) {
	t.Parallel()
	abc := func(links string) string { // realm.Parse takes no short forms
		return strings.ReplaceAll(withLinks(links, "a", "b", "c"), " endpoint: true,", "")
	}
	for definition, want := range map[string]string{
		abc(""): "a[] b[] c[]",
		abc("{name: x, from: c, to: b}, {name: y, from: b, to: a}"):                               "c[] b[] a[]",
		abc("{name: x, from: c, to: b, relay: true}, {name: y, from: b, to: a, relay: true}"):     "c[] b[] a[]",
		abc("{name: x, from: [a, b, c], to: [a, b, c]}"):                                          "c[x] b[x] a[x]",
		abc("{name: x, from: [b, c], to: [b, c]}, {name: y, from: b, to: a}"):                     "c[x] b[x] a[]",
		abc("{name: up, from: [b, c], to: a}, {name: down, from: a, to: [b, c]}"):                 "b[down] c[down] a[down]",
		withStores("a", "b, durability: memory") + "links: [{name: x, from: b, to: a}]\n":         "main/memory[] main[]",
		withStores("a", "b") + "links: [{name: x, from: [a, b], to: [a, b], byte_limit: 1MiB}]\n": "main[]",
	} {
		r, err := realm.Parse("", []byte(definition))
		if err != nil {
			t.Fatal(err)
		}
		r = r.Split()
		o := newOrder(r)
		var got []string
		for step, i := range o.clusters {
			got = append(got, fmt.Sprintf("%s%v", r.Clusters[i].Name, o.pauses[step]))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("the order is %v, want %s, for\n%s", got, want, definition)
		}
	}
}

func TestReached(t *testing.T) {
	t.Parallel()
	branches := []statefile.Position{{Branch: 1, ID: 0}, {Branch: 2, ID: 80}} // the source ends with 100
	for _, tc := range []struct {
		arrived []statefile.Position
		through message.ID
	}{
		{nil, 0},
		{[]statefile.Position{{Branch: 1, ID: 70}}, 70},
		{[]statefile.Position{{Branch: 1, ID: 90}}, 80},
		{[]statefile.Position{{Branch: 1, ID: 90}, {Branch: 2, ID: 100}}, 100},
		{[]statefile.Position{{Branch: 2, ID: 101}}, 100},
		{[]statefile.Position{{Branch: 2, ID: 95}, {Branch: 3, ID: 99}}, 95},
		{[]statefile.Position{{Branch: 3, ID: 5}}, 0},
	} {
		if through := reached(branches, 100, tc.arrived); through != tc.through {
			t.Errorf("%+v: got %v", tc, through)
		}
	}
}
