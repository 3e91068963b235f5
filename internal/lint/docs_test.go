package lint

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestEveryReasonIsDocumented compares docs/reference/errors.md with the enum Reason, both
// ways.
func TestEveryReasonIsDocumented(t *testing.T) {
	find := func(file, pattern string) []string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
			names = append(names, m[1])
		}
		slices.Sort(names)
		return slices.Compact(names)
	}
	proto := find("../../api/perdure/v1/perdure.proto", `(?m)^  REASON_([A-Z_]+) = `)
	proto = slices.DeleteFunc(proto, func(n string) bool { return n == "UNSPECIFIED" })
	docs := find("../../docs/reference/errors.md", "(?m)^\\| `([A-Z_]+)` \\|")
	if len(proto) < 30 {
		t.Fatalf("found %d reasons in the proto; the pattern is wrong", len(proto))
	}
	for _, n := range proto {
		if !slices.Contains(docs, n) {
			t.Errorf("docs/reference/errors.md does not explain %s", n)
		}
	}
	for _, n := range docs {
		if !slices.Contains(proto, n) {
			t.Errorf("docs/reference/errors.md explains %s, which does not exist", n)
		}
	}
}

var (
	link     = regexp.MustCompile(`\]\(([^():\s]+)\)`) // without a scheme
	heading  = regexp.MustCompile(`(?m)^#+ (.*)|<a id="(.*?)">`)
	notInURL = regexp.MustCompile(`[^\w -]`)
)

// links returns the targets of a page's links within the repository, as paths below the root.
func (p page) links() (targets []string) {
	for _, m := range link.FindAllStringSubmatch(p.text, -1) {
		if strings.HasPrefix(m[1], "#") {
			targets = append(targets, p.path+m[1])
		} else {
			targets = append(targets, path.Join(path.Dir(p.path), m[1]))
		}
	}
	return targets
}

// anchors returns the places in a page to which a link can lead, as GitHub names them.
func (p page) anchors() (targets []string) {
	for _, m := range heading.FindAllStringSubmatch(p.text, -1) {
		name := notInURL.ReplaceAllString(strings.ToLower(m[1]+m[2]), "")
		targets = append(targets, p.path+"#"+strings.ReplaceAll(name, " ", "-"))
	}
	return targets
}

func TestLinksLeadSomewhere(t *testing.T) {
	targets, pages := repository(t)
	for _, p := range pages {
		for _, anchor := range p.anchors() {
			targets[anchor] = true
		}
	}
	found := 0
	for _, p := range pages {
		for _, target := range p.links() {
			found++
			if !targets[target] {
				t.Errorf("%s links to %s, which does not exist", p.path, target)
			}
		}
	}
	if found < 100 {
		t.Errorf("only %d links were followed; the pattern is wrong", found)
	}
}

// mention finds the path of a page in a comment, an error or a script.
var mention = regexp.MustCompile(`\bdocs/[a-z/-]+\.md(#[a-z0-9-]+)?`)

func TestNamedPagesExist(t *testing.T) {
	targets, pages := repository(t)
	names := slices.Collect(maps.Keys(targets))
	for _, p := range pages {
		for _, anchor := range p.anchors() {
			targets[anchor] = true
		}
	}
	kinds := []string{"", ".go", ".proto", ".py", ".ts", ".js", ".java", ".yaml", ".sh", ".mk", ".md"}
	for _, name := range names {
		// The data of releases never changes, and tests invent pages.
		if !slices.Contains(kinds, path.Ext(name)) || strings.Contains(name, "/testdata/") || strings.HasSuffix(name, "_test.go") {
			continue
		}
		text, _ := os.ReadFile(path.Join(root, name)) // a folder has none
		for _, page := range mention.FindAllString(foreignLink.ReplaceAllString(string(text), ""), -1) {
			if !targets[page] {
				t.Errorf("%s names %s, which does not exist", name, page)
			}
		}
	}
}

var foreignLink = regexp.MustCompile(`https://\S+`)

func TestIndexListsEveryPage(t *testing.T) {
	_, pages := repository(t)
	listed := []string{"docs/README.md"}
	for _, p := range pages {
		if p.path == "docs/README.md" {
			listed = append(listed, p.links()...)
		}
	}
	for _, p := range pages {
		if dir := path.Dir(p.path); strings.HasPrefix(dir, "docs") && dir != "docs/adr" && !slices.Contains(listed, p.path) {
			t.Errorf("docs/README.md does not list %s", p.path)
		}
	}
}
