package lint

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestEveryReasonIsDocumented compares docs/errors.md with the enum Reason, both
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
	docs := find("../../docs/errors.md", "(?m)^\\| `([A-Z_]+)` \\|")
	if len(proto) < 30 {
		t.Fatalf("found %d reasons in the proto; the pattern is wrong", len(proto))
	}
	for _, n := range proto {
		if !slices.Contains(docs, n) {
			t.Errorf("docs/errors.md does not explain %s", n)
		}
	}
	for _, n := range docs {
		if !slices.Contains(proto, n) {
			t.Errorf("docs/errors.md explains %s, which does not exist", n)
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

// releasedLinks are the anchors of operations.md that perdure explain of release 0.2.0 prints.
var releasedLinks = []string{"clients", "full-disks", "most-servers-lost-their-data", "read-only", "suspend-and-resume"}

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
	for _, anchor := range releasedLinks {
		if !targets["docs/operations.md#"+anchor] {
			t.Errorf("docs/operations.md has lost the anchor %s, to which a release links", anchor)
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	_, pages := repository(t)
	listed := []string{"docs/README.md"}
	for _, p := range pages {
		if p.path == "docs/README.md" {
			listed = append(listed, p.links()...)
		}
	}
	for _, p := range pages {
		if dir := path.Dir(p.path); (dir == "docs" || dir == "docs/internals") && !slices.Contains(listed, p.path) {
			t.Errorf("docs/README.md does not list %s", p.path)
		}
	}
}
