package realm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// value converts a node to what a JSON library reads.
func (n *node) value() any {
	switch n.shape {
	case null:
		return nil
	case integer, float:
		return json.Number(n.text)
	case boolean:
		return strings.EqualFold(n.text, "true")
	case mapping:
		m := map[string]any{}
		for _, e := range n.entries {
			m[e.key] = e.value.value()
		}
		return m
	case sequence:
		list := []any{}
		for _, item := range n.items {
			list = append(list, item.value())
		}
		return list
	}
	return n.text
}

func compileSchema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	text, err := Schema()
	if err != nil {
		t.Fatal(err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource("realm.json", document); err != nil {
		t.Fatal(err)
	}
	s, err := c.Compile("realm.json")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The schema accepts the definitions of the repository, and refuses the mistakes that it can see.
func TestSchema(t *testing.T) {
	s := compileSchema(t)
	for name, text := range samples(t) {
		_, document, err := Read("", text)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range [][]byte{text, document} {
			if err := s.Validate(readTree(d, newCollector(source{})).value()); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	for _, text := range []string{
		"realm: 3", "realms: a", "realm: a\nclusters: {colour: red}", "realm: a\nclusters: [{durability: never}]", "realm: a\nclusters: [{colour: red}]",
		"realm: a\nclusters: [{services: [{weight: 11}]}]", "realm: a\nclusters: [{services: [{weight: 1.5}]}]", "realm: a\nclusters: [{stores: [{byte_limit: 1XB}]}]",
		"realm: a\nclusters: [{tick: 5}]", "realm: a\nendpoints: [{subscribers: {a: 1}}]", "realm: a\nendpoints: [{templates: 1}]",
		"realm: a\nlinks: [{from: {a: b}}]", "realm: a\nlinks: [{to: [1]}]", "realm: a\nclusters: main", "realm: a\nsecurity: {roles: {allow: {may: all}}}",
	} {
		if err := s.Validate(readTree([]byte(text), newCollector(source{})).value()); err == nil {
			t.Errorf("%s: accepted", text)
		}
	}
}

// paths returns the paths of all keys that a schema has, without those below mappings of any keys.
func (s *schema) paths(path string) (list []string) {
	for _, p := range s.Properties {
		if len(p.value.Type) == 0 {
			list = append(list, path+p.key+" has no type")
		}
		list = append(list, path+p.key)
		list = append(list, p.value.paths(path+p.key+".")...)
	}
	if s.Items != nil {
		list = append(list, s.Items.paths(path)...)
	}
	return list
}

// leaf is a scalar in a document.
type leaf struct {
	path string
	node *node
}

// leaves returns the scalars of a document, and the paths of all keys.
func leaves(n *node, path string, keys map[string]bool) (list []leaf) {
	for _, e := range n.entries {
		at := strings.TrimPrefix(path+"."+e.key, ".")
		keys[at] = true
		list = append(list, leaves(e.value, at, keys)...)
	}
	for _, item := range n.items {
		list = append(list, leaves(item, path, keys)...)
	}
	if n.shape != mapping && n.shape != sequence {
		list = append(list, leaf{path, n})
	}
	return list
}

// Each key that the parser reads is in the schema, in the example, in the canonical document, and in
// the changes of a definition.
func TestEveryKey(t *testing.T) {
	text, err := os.ReadFile("testdata/full.yaml")
	if err != nil {
		t.Fatal(err)
	}
	full, err := Parse("full.yaml", text)
	if err != nil {
		t.Fatal(err)
	}
	canonical, err := Marshal(full)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Parse("", canonical); err != nil || !again.equal(full) {
		t.Errorf("Marshal writes another definition: %v\n%s", err, canonical)
	}
	known, err := describe()
	if err != nil {
		t.Fatal(err)
	}
	given, written := map[string]bool{}, map[string]bool{"endpoints.template": true, "clusters.stores.durables.subjects": true, "links.subjects": true} // short for other keys
	scalars := leaves(readTree(text, newCollector(source{})), "", given)
	leaves(readTree(canonical, newCollector(source{})), "", written)
	for _, key := range known.paths("") {
		if strings.HasPrefix(key, "clusters.stores.endpoint") || strings.HasSuffix(key, ".allow.vhosts") {
			continue // a short form, which Parse refuses
		}
		if !given[key] {
			t.Errorf("testdata/full.yaml lacks %s", key)
		} else if !written[key] {
			t.Errorf("Marshal does not write %s", key)
		}
	}
	changed := map[string]bool{}
	for _, l := range scalars {
		changed[l.path] = strings.HasSuffix(l.path, ".name") || changed[l.path] || noticed(t, string(text), full, l, scalars)
	}
	for path, done := range changed {
		// One change of voter alone gives an even number of voters, and a service has only one durability.
		// A cluster names both sites, so neither can change alone.
		if !done && path != "clusters.sites" && path != "clusters.services.voter" && path != "clusters.services.durability" {
			t.Errorf("no other value of %s is valid; give testdata/full.yaml another element with that key", path)
		}
	}
}

// noticed gives a scalar another value, and checks that Diff returns a change. It returns false if no
// other value is valid.
func noticed(t *testing.T, text string, full *Realm, l leaf, scalars []leaf) bool {
	t.Helper()
	lines := strings.SplitAfter(text, "\n")
	line := lines[l.node.at.line-1]
	for _, value := range others(l, scalars) {
		rest, found := strings.CutPrefix(strings.TrimLeft(line[l.node.at.column-1:], `'"`), l.node.text)
		if !found {
			t.Fatalf("%s: %q is not at column %d of %q", l.path, l.node.text, l.node.at.column, line)
		}
		changed := slices.Clone(lines)
		changed[l.node.at.line-1] = line[:l.node.at.column-1] + value + strings.TrimLeft(rest, `'"`)
		next, err := Parse("", []byte(strings.Join(changed, "")))
		if err != nil || next.equal(full) {
			continue
		}
		if len(Diff(full, next)) == 0 {
			t.Errorf("Diff does not notice that %s changes from %s to %s", l.path, l.node.text, value)
		}
		return true
	}
	return false
}

// others returns values that may replace that of a scalar.
func others(l leaf, scalars []leaf) []string {
	values := map[string]bool{}
	for _, words := range [][]string{durabilityWords, kindWords, modeWords, profileWords, {"drop", "refuse", "oldest"}, {"shared", "independent"}, discardWords, quorumWords, {"true", "false"}} {
		if slices.Contains(words, l.node.text) {
			return slices.DeleteFunc(slices.Clone(words), func(w string) bool { return w == l.node.text })
		}
	}
	if n, err := strconv.Atoi(l.node.text); err == nil {
		return []string{fmt.Sprint(n + 1), fmt.Sprint(n - 1)}
	}
	if first := l.node.text[0]; first >= '1' && first <= '9' {
		var list []string
		for digit := range "123456789" {
			list = append(list, fmt.Sprint(digit+1)+l.node.text[1:])
		}
		return list
	}
	if strings.HasSuffix(l.path, ".own_rules") {
		return ruleKeys.names()
	}
	for _, other := range scalars {
		values[quote(other.node.text)] = true
	}
	return append([]string{l.node.text + "x"}, slices.Sorted(maps.Keys(values))...)
}
