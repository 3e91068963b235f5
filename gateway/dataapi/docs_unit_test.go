package dataapi

import (
	"flag"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/docpage"
)

var update = flag.Bool("update", false, "write the generated parts of the manual")

// checkedByHandler has the permissions of the routes whose path names no endpoint.
var checkedByHandler = map[string]string{
	"publishTo":       "`publish`",
	"publishJoinedTo": "`publish`",
	"requestTo":       "`publish`",
	"subscribeTo":     "`create-durables`",
	"transact":        "those of its publishes and acknowledgements",
	"getOpenAPI":      "no login",
}

func TestManualIsCurrent(t *testing.T) {
	rows := [][]string{{"route", "needs", "parameters and headers"}}
	for _, route := range routes {
		var needs []string
		for _, p := range route.needs {
			needs = append(needs, "`"+p.String()+"`")
		}
		if text, ok := checkedByHandler[route.name]; ok {
			needs = append(needs, text)
		}
		if len(needs) == 0 {
			t.Errorf("add the permissions of %s to checkedByHandler", route.name)
		}
		pattern := "`" + strings.Replace(route.pattern, endpointPath, "E", 1) + "`"
		rows = append(rows, []string{pattern, strings.Join(needs, ", "), docpage.Names(route.params + " " + route.headers)})
	}
	if err := docpage.Check("../../docs/reference/routes.md", "data", docpage.Table(rows...), *update); err != nil {
		t.Error(err)
	}
}
