package httpapi

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func manual() string {
	return strings.ReplaceAll(string(must(os.ReadFile("../../docs/http-api.md"))), "\r\n", "\n")
}

// documentedRoute is a row of the table of routes.
type documentedRoute struct{ needs, params string }

func documentedRoutes(t *testing.T) map[string]documentedRoute {
	t.Helper()
	rows := map[string]documentedRoute{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([A-Z]+ /[^`]*)` \\|([^|]*)\\|([^|]*)\\|").FindAllStringSubmatch(manual(), -1) {
		rows[m[1]] = documentedRoute{strings.TrimSpace(m[2]), m[3]}
	}
	return rows
}

func TestEveryRouteIsDocumented(t *testing.T) {
	rows := documentedRoutes(t)
	for _, route := range routes {
		row, ok := rows[route.pattern]
		if _, known := permitted[row.needs]; !ok || !known && !route.open {
			t.Errorf("docs/http-api.md does not say what %s needs", route.pattern)
		}
		for name := range strings.FieldsSeq(route.params) {
			name, required := strings.CutSuffix(name, "!")
			if !strings.Contains(row.params, "`"+name+"`") || required != strings.Contains(row.params, "**`"+name+"`**") {
				t.Errorf("docs/http-api.md: %s has the parameter %s; required: %v", route.pattern, name, required)
			}
		}
		delete(rows, route.pattern)
	}
	for pattern := range rows {
		t.Errorf("docs/http-api.md has %s, and the API does not", pattern)
	}
}
