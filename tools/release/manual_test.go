package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestManualNeedsNoCheckout(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := readSource("../..", "")
	must(err)
	names, err := s.manual()
	must(err)
	unpacked, size := &source{root: t.TempDir()}, 0
	for _, name := range names {
		f, err := readFile(filepath.Join(s.root, name), name)
		must(err)
		must(writeFiles(unpacked.root, []file{f}))
		size += len(f.content)
	}
	t.Logf("%d files with %d bytes", len(names), size)
	for _, name := range names {
		if !strings.HasSuffix(name, ".md") {
			continue
		}
		targets, err := unpacked.linksOf(name)
		must(err)
		for _, target := range targets {
			if _, err := os.Stat(filepath.Join(unpacked.root, target)); err != nil {
				t.Errorf("%s links to %s, which the archive lacks", name, target)
			}
		}
	}
	_, err = os.Stat(filepath.Join(unpacked.root, "api/perdure/v1/perdure.proto")) // only a link leads to it
	must(err)
	for _, system := range []string{"linux", "darwin", "windows"} {
		_, err := unpacked.output(append([]string{"GOOS=" + system}, goSettings...), "go", "list", "-buildvcs=false", "-deps", "./examples/tutorial/go/...")
		must(err)
	}
}

func TestPackagesHaveNoLinkToOtherFiles(t *testing.T) {
	for _, page := range []string{"clients/python/README.md", "clients/typescript/README.md"} {
		text, err := os.ReadFile(filepath.Join("../..", page))
		if err != nil {
			t.Fatal(err)
		}
		packed := withoutLinks(page, text)
		if left := relativeLink.Find(markdownCode.ReplaceAll(packed, nil)); left != nil {
			t.Errorf("%s keeps the link %s", page, left)
		}
		if !strings.Contains(string(packed), "HTTP data API (`docs/develop/http.md` of Perdure)") {
			t.Errorf("%s does not name the page of its API", page)
		}
	}
}
