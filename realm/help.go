package realm

import (
	"regexp"
	"slices"
	"strings"
)

// The help of a key has one source, keyHelp. Editors get it through [Schema], and readers through docs/reference/definition.md.
// A key is known by its name and by that of the key above it: byte_limit below stores differs from byte_limit below links.

// helpTable explains the keys below some keys.
type helpTable struct {
	name    string   // of its block in the manual
	parents []string // the top level is ""
	rows    []helpRow
}

type helpRow struct{ key, values, byDefault, meaning string }

// findHelp returns the help of a key below a parent.
func findHelp(parent, key string) (helpRow, bool) {
	for _, table := range keyHelp {
		i := slices.IndexFunc(table.rows, func(r helpRow) bool { return r.key == key })
		if i >= 0 && slices.Contains(table.parents, parent) {
			return table.rows[i], true
		}
	}
	return helpRow{}, false
}

// description returns the row as text without links.
func (r helpRow) description(link *regexp.Regexp) string {
	var parts []string
	for _, part := range [][2]string{{"", r.meaning}, {"Values: ", r.values}, {"Default: ", r.byDefault}} {
		if part[1] != "" {
			parts = append(parts, part[0]+link.ReplaceAllString(part[1], "$1"))
		}
	}
	return strings.Join(parts, ". ")
}

// addHelp gives each key of the schema its description.
func (s *schema) addHelp() {
	link := regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
	s.eachKey("", func(parent string, p property) {
		row, _ := findHelp(parent, p.key) // a test shows that each key has one
		p.value.Description = row.description(link)
	})
}

// eachKey visits all keys of the schema, at any depth. parent is the key whose value s describes.
func (s *schema) eachKey(parent string, visit func(parent string, p property)) {
	if s.Items != nil {
		s.Items.eachKey(parent, visit)
	}
	for _, p := range s.Properties {
		visit(parent, p)
		p.value.eachKey(p.key, visit)
	}
}
