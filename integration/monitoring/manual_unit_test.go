package monitoring

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/docpage"
)

var update = flag.Bool("update", false, "write the generated parts of the manual")

// The page has a table for each group of rules. A parser of YAML would drop the comments, which say when an alert fires.
func TestManualIsCurrent(t *testing.T) {
	text, err := os.ReadFile(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	find := func(pattern, rule string) string {
		m := regexp.MustCompile("(?m)" + pattern).FindStringSubmatch(rule)
		if m == nil {
			return ""
		}
		return m[1]
	}
	label := regexp.MustCompile(`\{\{ \$labels\.(\w+) }}`)
	var sections []string
	for _, group := range strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n  - name: ")[1:] {
		rules := strings.Split(group, "- alert: ")
		rows := [][]string{{"alert", "severity", "fires when", "for", "what to do"}}
		for _, rule := range rules[1:] {
			name, when, do := find(`(\w+)`, rule), find(`# Fires when (.*)\.$`, rule), find(`description: "(.*)"$`, rule)
			if when == "" || do == "" {
				t.Errorf("%s needs the comment \"Fires when ...\", and a description on one line", name)
			}
			do = label.ReplaceAllStringFunc(do, func(s string) string { return strings.ToUpper(label.FindStringSubmatch(s)[1]) })
			rows = append(rows, []string{"`" + name + "`", find(`severity: (\w+)`, rule), when, find(`^ +for: (\w+)`, rule), do})
		}
		sections = append(sections, "## "+find(`(\S+)`, rules[0])+"\n\n"+docpage.Table(rows...))
	}
	if err := docpage.Check("../../docs/reference/alerts.md", "alerts", strings.Join(sections, "\n"), *update); err != nil {
		t.Error(err)
	}
}
