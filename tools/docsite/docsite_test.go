package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func files(pairs ...string) fstest.MapFS {
	all := fstest.MapFS{}
	for pair := range slices.Chunk(pairs, 2) {
		all[pair[0]] = &fstest.MapFile{Data: []byte(pair[1])}
	}
	return all
}

func TestBookHasAllThatLinksReach(t *testing.T) {
	repository := files(
		"README.md", "[manual](docs/README.md#start)",
		"docs/README.md", "## Start\n\n* [First](start/a.md): text\n\n## Internals\n\n* [Design](b.md)\n",
		"docs/start/a.md", "[folder](../../examples) [file](../../examples/a.go) `[code](x)` [top](../../README.md) [web](https://example.com)",
		"docs/b.md", "# The design\n", "examples/a.go", "package a", "examples/admin.token", "secret", "unlinked.md", "")
	tracked := []string{"examples/a.go"}
	b, err := collect(repository, tracked)
	if err != nil {
		t.Fatal(err)
	}
	summary, others := b.contents()
	for got, want := range map[string]string{
		b.files["docs/start/a.md"]:     "[folder](../../examples/index.html) [file](../../examples/a.go.txt) `[code](x)` [top](../../README.md) [web](https://example.com)",
		b.files["examples/index.html"]: `href="./a.go.txt"`,
		summary:                        "# Start\n\n- [First](docs/start/a.md)\n\n# Packages and internals\n\n- [The design](docs/b.md)\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
	if len(b.files) != 6 || !slices.Equal(others, []string{"docs/b.md"}) {
		t.Errorf("the book has %d files, and %q beside the manual", len(b.files), others)
	}
	delete(repository, "docs/b.md")
	if _, err := collect(repository, tracked); err == nil || !strings.Contains(err.Error(), "docs/README.md: ") {
		t.Errorf("a link to a missing page gives %v", err)
	}
}

func TestDeadLinks(t *testing.T) {
	dead, err := deadLinks(files(
		"a.html", `<h1 id="top"><a href="#top"><a href="d/b.html#x"><a href="d/b.html#y"><img src="gone.png"><a href="https://example.com">`,
		"d/b.html", `<h2 id="x"><a href="../a.html"><a href="#top">`))
	if want := []string{"a.html: d/b.html#y", "a.html: gone.png", "d/b.html: #top"}; err != nil || !slices.Equal(dead, want) {
		t.Errorf("got %q, %v; want %q", dead, err, want)
	}
}

func TestOnlyASiteIsReplaced(t *testing.T) {
	for file, want := range map[string]bool{"toc.html": true, "notes.txt": false} {
		out := filepath.Join(t.TempDir(), "site")
		err := checkReplaceable(out)
		if err != nil {
			t.Fatal("a missing directory: ", err)
		}
		err = write(filepath.Join(out, file), "text")
		if err != nil {
			t.Fatal(err)
		}
		err = checkReplaceable(out)
		if (err == nil) != want {
			t.Errorf("a directory with %s gives %v", file, err)
		}
	}
}
