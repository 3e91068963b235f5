package realmedit

import (
	"testing"

	"github.com/perdure/perdure/realm"
)

func TestRemovingSecurityIsWarnedOf(t *testing.T) {
	parse := func(more string) *realm.Realm {
		r, err := realm.Parse("realm.yaml", []byte("realm: r\nclusters:\n  - {name: main, services: [{name: m, server: s1}]}\n"+more))
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	open, secured := parse(""), parse("security:\n  users: [{name: ann, allow: [{may: [write-realm]}]}]\n")
	if got := unsecuring("realm.yaml", realm.Diff(secured, open)); len(got) != 1 {
		t.Errorf("removing the section: %v", got)
	}
	if got := unsecuring("realm.yaml", realm.Diff(open, secured)); got != nil {
		t.Errorf("adding the section: %v", got)
	}
}
