package realm

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

const classesText = `realm: shop
clusters:
  - name: main
    services: [{name: one, server: s1}]
    stores:
      - {name: quotes, durability: memory, durables: [{name: d, type: standard}]}
      - {name: orders, durables: [{name: d, type: standard}]}
      - {name: audit, durability: sync}
      - {name: views, durability: async, read_write: [{from: "08:00", to: "09:00"}]}
  - name: other
    durability: async
    services: [{name: one, server: s1}]
    stores: [{name: more}]
`

func parsed(t *testing.T, text string) *Realm {
	t.Helper()
	r, err := Parse("shop.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestSplit(t *testing.T) {
	r := parsed(t, classesText)
	split := r.Split()
	var got []string
	for _, c := range split.Clusters {
		text := c.Name + " " + c.Durability.String() + " part of " + c.PartOf + ":"
		for _, s := range c.Stores {
			text += " " + s.Name
		}
		got = append(got, text)
	}
	want := []string{
		"main sync part of : orders audit", "main/async async part of main: views", "main/memory memory part of main: quotes",
		"other async part of : more",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if err := split.Validate(); err != nil {
		t.Error(err)
	}
	if changes := Diff(r, split); len(changes) > 0 {
		t.Errorf("the split realm differs: %v", changes)
	}
	if again := split.Split(); again != split {
		t.Error("a split realm was split again")
	}
	if plain := parsed(t, regexp.MustCompile(`, durability: \w+`).ReplaceAllString(classesText, "")); plain.Split() != plain {
		t.Error("a realm without classes was split")
	}
}

// Problems of the parts name the places in the document, and each once.
func TestSplitKeepsPlaces(t *testing.T) {
	old := parsed(t, classesText).Split()
	next := parsed(t, strings.Replace(classesText, "{name: quotes, durability: memory, durables: [{name: d, type: standard}]}",
		"{name: quotes, durability: async, durables: [{name: d, type: shared}]}", 1)).Split()
	problems := CheckResize(old, next)
	if len(problems) != 1 || problems[0].Path != "clusters[0].stores[0].durables[0].type" || problems[0].Line != 6 {
		t.Errorf("got %v", problems)
	}
	if warnings := CheckServers(next, func(string) bool { return false }); len(warnings) != 2 || warnings[0].Line != 4 {
		t.Errorf("got %v, want one warning for each cluster", warnings)
	}
	if at := Uses(next, "durability"); len(at) == 0 {
		t.Errorf("the key is used at %v", at)
	}
}

func TestClassChanges(t *testing.T) {
	old := parsed(t, classesText)
	next := parsed(t, strings.Replace(strings.Replace(classesText, "durability: memory", "durability: sync", 1), "      - {name: views, durability: async, read_write: [{from: \"08:00\", to: \"09:00\"}]}\n", "", 1))
	for _, pair := range [][2]*Realm{{old, next}, {old.Split(), next.Split()}} {
		var got []string
		for _, c := range Diff(pair[0], pair[1]) {
			got = append(got, c.String())
		}
		want := []string{
			"update clusters[main].stores[quotes]: durability: memory -> sync",
			"delete clusters[main].stores[views]: its messages and durables go with it (deletes stored messages)",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
	if got := Deletions(old.Split(), next.Split()); len(got) != 1 || got[0] != (Deletion{Path: "clusters[main].stores[views]", Cluster: "main/async", Store: "views"}) {
		t.Errorf("got %v", got)
	}
}

func TestClassProblems(t *testing.T) {
	for text, want := range map[string]string{
		strings.Replace(classesText, "name: other", "name: main/memory", 1):    "is taken by clusters[0].stores[0].durability",
		strings.Replace(classesText, "durability: memory", "durability: x", 1): "stores[0].durability",
	} {
		if _, err := Parse("", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
