package catalog_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// commented applies demo with a comment, and returns that document.
func (g *group) commented(read *realm.Realm, comment string) string {
	g.t.Helper()
	document := demo + comment
	g.must(catalog.Apply{Document: []byte(document), File: "f"}.EncodeRead(read))
	return document
}

func readDemo(t *testing.T) *realm.Realm {
	r, _, err := realm.Read("f", []byte(demo))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (g *group) diskBytes() (n int) {
	for _, page := range g.disk {
		n += len(page)
	}
	return n
}

// Each revision adds a line. Whole pages grow with the square of their number, and packed ones do not. All
// revisions stay readable: those from before the level was raised too, and also in a view from before that.
func TestPackedHistory(t *testing.T) {
	g, read := newGroup(t), readDemo(t)
	g.found()
	documents, comment := []string{""}, ""
	grow := func(upTo int) int {
		for len(documents) <= upTo {
			comment += fmt.Sprintf("# this is the line that revision %d has added\n", len(documents))
			documents = append(documents, g.commented(read, comment))
		}
		return g.diskBytes()
	}
	whole, before := grow(40), g.View()
	g.must(catalog.Raise{To: catalog.LevelPack}.Encode())
	if few, many := g.diskBytes(), grow(320); few > whole/4 || many > 16*few { // 8 times as many
		t.Errorf("40 revisions take %d bytes, and %d when they are packed; 320 take %d", whole, few, many)
	}
	loaded := g.reload()
	if loaded.Hash() != g.Hash() || !sameView(loaded.View(), g.View()) {
		t.Error("the state does not survive being written and loaded")
	}
	for _, v := range []*catalog.View{before, g.View(), loaded.View()} {
		want := v.Revision
		for r := range v.Revisions(v.Revision) {
			if r.Number != want || string(r.Document) != documents[want] || r.File != "f" || r.Stamp == 0 {
				t.Fatalf("revision %d is %+v", want, r)
			}
			if want%17 == 1 {
				alone, _ := v.At(want)
				if n, err := alone.Changes(nil); !reflect.DeepEqual(alone, r) || n != 7 || err != nil {
					t.Fatalf("revision %d alone is %+v, with %d changes: %v", want, alone, n, err)
				}
			}
			want--
		}
		if want != 0 {
			t.Errorf("the history ends before revision %d", want)
		}
	}
}

// A revision is packed against the next one that exists, also if their numbers are far apart.
func TestPackedHistoryWithLeap(t *testing.T) {
	g := newGroup(t)
	g.found()
	g.must(catalog.Raise{To: catalog.LevelPack}.Encode())
	g.define(demo)
	leapt := g.must(catalog.Skip{}.Encode()).Revision
	g.define(strings.Replace(demo, "1GiB", "2GiB", 1))
	v := g.reload().View()
	for number, want := range map[uint64]bool{1: true, 2: false, leapt - 1: false, leapt: true, leapt + 2: false} {
		if r, ok := v.At(number); ok != want || ok && string(r.Document) != demo {
			t.Errorf("revision %d: %v, %q", number, ok, r.Document)
		}
	}
	if next, _, err := v.Succeed(0); err != nil || len(next.History) != 2 {
		t.Errorf("the realm is not formed again: %v", err)
	}
}
