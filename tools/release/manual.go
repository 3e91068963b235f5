package main

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// documents are the files and folders with which a user begins to follow the manual.
var documents = []string{
	"LICENSE", "README.md", "ARCHITECTURE.md", "SECURITY.md", "docs", "deploy", "examples/tutorial",
	"clients/README.md", "clients/python/README.md", "clients/typescript/README.md",
}

var (
	markdownCode = regexp.MustCompile("(?s:```.*?```)|`[^`\n]*`")
	relativeLink = regexp.MustCompile(`\]\(([^\s:#)]+)[#)]`)
)

// manual returns the files that a user needs to follow the manual without a checkout: the documents, all that their links
// lead to, and the source that the tutorial in Go imports.
func (s *source) manual() ([]string, error) {
	code, err := s.tutorialModule()
	if err != nil {
		return nil, err
	}
	found := map[string]bool{}
	for wanted := slices.Concat(documents, code); len(wanted) > 0; {
		names, err := s.list(wanted...)
		if err != nil {
			return nil, err
		}
		wanted = nil
		for _, name := range names {
			if !found[name] && strings.HasSuffix(name, ".md") {
				targets, err := s.linksOf(name)
				if err != nil {
					return nil, err
				}
				wanted = append(wanted, targets...)
			}
			found[name] = true
		}
		wanted = slices.DeleteFunc(wanted, func(name string) bool { return found[name] })
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// linksOf returns the files and folders to which a page links.
func (s *source) linksOf(page string) (targets []string, err error) {
	text, err := os.ReadFile(filepath.Join(s.root, page))
	for _, m := range relativeLink.FindAllSubmatch(markdownCode.ReplaceAll(text, nil), -1) {
		targets = append(targets, path.Join(path.Dir(page), string(m[1])))
	}
	return targets, err
}

// tutorialModule returns the files of this module that the tutorial needs, with those for other systems.
func (s *source) tutorialModule() ([]string, error) {
	var format string
	for _, list := range []string{"GoFiles", "IgnoredGoFiles", "SFiles", "IgnoredOtherFiles", "EmbedFiles"} {
		format += fmt.Sprintf("{{range .%s}}{{$.ImportPath}}/{{.}} {{end}}", list)
	}
	text, err := s.output(goSettings, "go", "list", "-buildvcs=false", "-deps", "-f", format, "./examples/tutorial/go/...")
	names := []string{"go.mod", "go.sum"}
	for imported := range strings.FieldsSeq(text) {
		if name, ours := strings.CutPrefix(imported, modulePath+"/"); ours && !strings.HasSuffix(name, "_test.go") {
			names = append(names, name)
		}
	}
	return names, err
}

// withoutLinks returns a page for a package, which has no other page. In place of each link, it names the page.
func withoutLinks(page string, text []byte) []byte {
	link := regexp.MustCompile(`\[([^][]+)\]\((\.\./[^\s#)]+)[^)]*\)`)
	return link.ReplaceAllFunc(text, func(whole []byte) []byte {
		m := link.FindSubmatch(whole)
		return fmt.Appendf(nil, "%s (`%s` of Perdure)", m[1], path.Join(path.Dir(page), string(m[2])))
	})
}
