package realm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/perdure/perdure/message"
)

func readStore(store, endpoints string) (*Realm, error) {
	r, _, err := Read("", fmt.Appendf(nil, "realm: r\nclusters: [{name: c, services: [{name: s, server: s}], stores: [{name: a, %s}]}]\nendpoints: [%s]\n", store, endpoints))
	return r, err
}

func TestUnquotedStarGetsAHint(t *testing.T) {
	if _, err := readStore("", "{name: e, store: a, subjects: [*.eu]}"); err == nil || !strings.Contains(err.Error(), "quote a text that begins with *") {
		t.Errorf("the error is %v", err)
	}
}

func TestSubjectsOfADurableAreItsMatcher(t *testing.T) {
	short, err := readStore(`durables: [{name: d, type: shared, subjects: [o.uk.*.new, o.eu.>], matcher: '{"n":1}'}]`, "")
	if err != nil {
		t.Fatal(err)
	}
	long, err := readStore(`durables: [{name: d, type: shared, matcher: '{"subject": {"like": ["o.eu.>", "o.uk.*.new"]}, "n": 1}'}]`, "")
	if err != nil || !short.equal(long) {
		t.Errorf("%+v differs from %+v: %v", short.Clusters, long, err)
	}
	if got := Uses(short, "subjects"); !slices.Equal(got, []string{"clusters[0].stores[0].durables[0].subjects"}) || Uses(long, "subjects") != nil || len(Uses(long, "operators")) != 1 {
		t.Errorf("the key subjects is at %v", got)
	}
}

func TestSubjectsAreChecked(t *testing.T) {
	const durable = "durables: [{name: d, type: shared, "
	ranges := "durables: [" + numbered(`{name: d%, type: shared, matcher: '{"n":{"min":%}}'}, `, message.MaxUnindexed+1) + "]"
	for _, tc := range []struct{ store, endpoints, want string }{
		{durable + "subjects: []}]", "", "subjects: is empty"},
		{durable + "subjects: [a, a..b]}]", "", `subjects[1]: `},
		{durable + "subjects: a.>.b}]", "", `durables[0].subjects: `},
		{durable + "subjects: [" + numbered("s%, ", message.MaxMatcherValues+1) + "]}]", "", "has 65 patterns"},
		{durable + `subjects: a, matcher: '{"subject":"b"}'}]`, "", "cannot be joined with the matcher"},
		{"templates: [{name: t, type: shared, subjects: [a]}]", "", "a template has no subjects, each subscriber gives its own"},
		{ranges, "", "has 1025 durables and destinations of links"},
		{"", "{name: e, store: a, subjects: []}", "endpoints[0].subjects: is empty"},
		{"", "{name: e, store: a, subjects: [o.>, o.*]}, {name: f, store: a, subjects: o}", ""},
		{"", "{name: e, store: a, subjects: o.*.new}, {name: f, store: a, subjects: [p, o.eu.>]}",
			`endpoints[1].subjects[1]: "o.eu.>" overlaps "o.*.new" of endpoint "e", so the subjects "o.eu.new" would have two endpoints`},
	} {
		if _, err := readStore(tc.store, tc.endpoints); (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%.100s %s: %v, want %q", tc.store, tc.endpoints, err, tc.want)
		}
	}
}

// overlapping returns the positions of the patterns that overlap an earlier one, and the effort to find them.
func overlapping(patterns []string) (found map[int]bool, effort int) {
	var all []*endpointPattern
	for i, p := range patterns {
		all = append(all, &endpointPattern{endpoint: i, parts: strings.Split(p, ".")})
	}
	found = map[int]bool{}
	search := overlapSearch{effort: overlapEffort, found: func(_, second *endpointPattern) { found[second.endpoint] = true }}
	search.compare(all, all, 0)
	return found, overlapEffort - search.effort
}

func TestOverlapsAgreeWithComparingEachPair(t *testing.T) {
	pattern := rapid.StringMatching(`([abc*]\.){0,3}[abc*>]`)
	rapid.Check(t, func(t *rapid.T) {
		patterns := rapid.SliceOfN(pattern, 2, 12).Draw(t, "patterns")
		found, _ := overlapping(patterns)
		for i, p := range patterns {
			want := slices.ContainsFunc(patterns[:i], func(q string) bool { _, ok := message.Overlap(p, q); return ok })
			if found[i] != want {
				t.Fatalf("%s overlaps an earlier pattern: %t, want %t", p, found[i], want)
			}
		}
	})
}

// In a tree of parts, each * would visit every branch.
func TestManySubjectsTakeLinearEffort(t *testing.T) {
	patterns := strings.Fields(numbered("tenant%.orders.> *.admin%.* ", 5000))
	if found, effort := overlapping(patterns); len(found) > 0 || effort > 8*len(patterns) {
		t.Errorf("%d overlaps, and an effort of %d for %d patterns", len(found), effort, len(patterns))
	}
}

func TestEndpointIsAddedWithItsSubjects(t *testing.T) {
	const text = "realm: r\nclusters: [{name: c, services: [{name: s, server: s}], stores: [{name: a}]}]\n"
	addition := func(name string, subjects ...string) *Addition {
		return &Addition{Endpoint: Endpoint{Name: name, Store: "a", Subjects: subjects}}
	}
	d, err := NewDraft("", []byte(text))
	for _, a := range []*Addition{addition("e", "*.x", "o.y.>"), addition("f", "p"), addition("g", "q"), addition("h", "r.y.*")} {
		if err == nil {
			d, err = d.Extend([]*Addition{a})
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	if stored, err := Parse("", d.Document); err != nil || !stored.equal(d.Realm) || len(stored.Endpoints[0].Subjects) != 2 {
		t.Errorf("%v\n%s", err, d.Document)
	}
	if lacks, err := d.Realm.Lacks(addition("e", "o.y.>", "*.x")); lacks || err != nil {
		t.Errorf("the same subjects: %t, %v", lacks, err)
	}
	if _, err := d.Realm.Lacks(addition("f", "z")); err == nil {
		t.Error("other subjects are no difference")
	}
	if _, err := d.Extend([]*Addition{addition("i", "q")}); err == nil || !strings.Contains(err.Error(), "overlaps") {
		t.Errorf("a subject of another endpoint: %v", err)
	}
}
