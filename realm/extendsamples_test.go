package realm

import (
	"slices"
	"testing"
)

// extendable checks that endpoints can be added to a definition, in whatever form it is written.
func extendable(t *testing.T, name string, document []byte) {
	t.Helper()
	r, err := Parse(name, document)
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Clusters) == 0 {
		return
	}
	a := &Addition{Endpoint: Endpoint{Name: "added here", Store: "added here", Templates: []string{BuiltinShared}}, Cluster: r.Clusters[0].Name}
	if lacks, err := r.Lacks(a); !lacks || err != nil {
		return // a fuzzer has found the name
	}
	got, err := Extend(name, document, []*Addition{a})
	if err != nil {
		t.Errorf("%v\n%s", err, document)
	} else if !slices.Equal(commentsOf(string(document)), commentsOf(string(got))) {
		t.Errorf("the comments differ\n%s\n%s", document, got)
	}
}

func TestExtendSamples(t *testing.T) {
	all := samples(t)
	for _, text := range []string{
		`{"realm": "demo","clusters":[{"name":"m","services":[{"name":"a","server":"b"}],"stores":[{"name":"x"},]}]}`,
		"endpoints:\n- name: x\n  store: x\nrealm: demo\nclusters:\n- {name: m, stores: [{name: x}], services: [{name: m1, server: s1}]}\n",
		"endpoints: []\nrealm: demo\nclusters:\n-\n  name: m\n  stores:\n  -\n    name: x\n  services: [{name: m1, server: s1}]\n# end\n",
	} {
		all[text] = []byte(text)
	}
	for name, text := range all {
		_, document, err := Read(name, text)
		if err != nil {
			t.Fatal(err)
		}
		extendable(t, name, document)
		formatted, err := Format(name, text)
		if err != nil {
			t.Fatal(err)
		}
		if _, document, err = Read(name, formatted); err != nil { // Format keeps short forms
			t.Fatal(err)
		}
		extendable(t, name, document)
	}
}
