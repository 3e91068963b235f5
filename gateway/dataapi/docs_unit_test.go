package dataapi

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func manual() string {
	return strings.NewReplacer("\r\n", "\n").Replace(string(must(os.ReadFile("../../docs/http.md"))))
}

func TestEveryRouteIsDocumented(t *testing.T) {
	rows := map[string][]string{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([A-Z]+ [E/][^`]*)` \\|([^|]*)\\|([^|]*)\\|").FindAllStringSubmatch(manual(), -1) {
		rows[strings.Replace(m[1], " E/", " "+endpointPath+"/", 1)] = m[2:]
	}
	for _, route := range routes {
		row := rows[route.pattern]
		if delete(rows, route.pattern); row == nil {
			t.Errorf("docs/http.md has no row for %s", route.pattern)
			continue
		}
		for _, p := range route.needs {
			if !strings.Contains(row[0], "`"+p.String()+"`") {
				t.Errorf("docs/http.md: %s needs %v", route.pattern, p)
			}
		}
		for name := range strings.FieldsSeq(route.params + " " + route.headers) {
			name, required := strings.CutSuffix(name, "!")
			if !strings.Contains(row[1], "`"+name+"`") || required != strings.Contains(row[1], "**`"+name+"`**") {
				t.Errorf("docs/http.md: %s takes %s; required: %v", route.pattern, name, required)
			}
		}
	}
	for pattern := range rows {
		t.Errorf("docs/http.md has %s, and the API does not", pattern)
	}
}
