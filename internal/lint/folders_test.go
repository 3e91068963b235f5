package lint

import (
	"go/ast"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// folderProblem judges an import by the top folders. A new line in the table of layers cannot allow what it refuses.
func folderProblem(dir, imported string) string {
	from, to := topFolder(dir), topFolder(imported)
	switch {
	case from == "internal" && !slices.Contains([]string{"api", "message", "internal"}, to):
		return dir + " imports " + imported + ", but internal is the bottom layer; move the package beside its owner"
	case from == "server" && slices.Contains([]string{"client", "gateway", "embedded"}, to):
		return dir + " imports " + imported + "; a client of the server belongs in gateway or embedded"
	}
	return ""
}

func TestFoldersShowTheLayers(t *testing.T) {
	for _, p := range mustPackages(t) {
		for _, path := range p.Imports {
			imported, own := strings.CutPrefix(path, module)
			if problem := folderProblem(p.dir(), imported); own && problem != "" {
				t.Error(problem)
			}
		}
	}
	if folderProblem("internal/x", "store") == "" || folderProblem("server/internal/rpc/admin", "client/backup") == "" {
		t.Error("the check overlooks a planted import")
	}
}

// The drawing in ARCHITECTURE.md names only folders that exist, and its section names each top folder and each gateway and part.
func TestMapAgreesWithTheFolders(t *testing.T) {
	text, err := os.ReadFile(root + "/ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## Layers\n")
	section, _, _ = strings.Cut(section, "\n## ")
	words := regexp.MustCompile(`[a-z0-9/]+`)
	paths, _ := repository(t)
	for _, word := range words.FindAllString(fenced.FindString(section), -1) {
		if strings.Contains(word, "/") && !paths[word] {
			t.Errorf("the map has %s, which is not a folder", word)
		}
	}
	named := words.FindAllString(section, -1)
	for _, p := range mustPackages(t) {
		name := topFolder(p.dir())
		if (name == "server" || name == "gateway" || name == "client") && strings.Count(p.dir(), "/") == 1 {
			name = p.dir()
		}
		if !slices.ContainsFunc(named, func(word string) bool { return matches(word, []string{name + "/..."}) }) {
			t.Errorf("the section Layers of ARCHITECTURE.md lacks %s", name)
		}
	}
}

// A second caller would assemble another server than users run. The rig gateway/apitest opens the single parts that a test gives it.
func TestOnlyEmbeddedAssemblesAServer(t *testing.T) {
	for _, s := range mustSources(t) {
		if s.test() || matches(s.dir(), []string{"embedded", "server", "gateway/apitest"}) {
			continue
		}
		imports := s.imports()
		for n := range ast.Preorder(s.file) {
			if name := nameIn(s, imports, n); name == "server.Open" || name == "server.OpenOn" {
				t.Errorf("%s: call embedded.Open instead of %s", s.at(n), name)
			}
		}
	}
}

func TestEmbedderImportsOnlyOfferedPackages(t *testing.T) {
	listed, found := offered(t), 0
	for _, s := range mustSources(t) {
		for _, path := range s.imports() {
			imported, own := strings.CutPrefix(path, module)
			if !own || s.dir() != "integration/embedder" {
				continue
			}
			found++
			if !slices.Contains(listed, imported) {
				t.Errorf("%s imports %s, which docs/reference/promises.md does not offer", s.path, imported)
			}
		}
	}
	if found == 0 {
		t.Error("integration/embedder imports nothing of Perdure; if it has moved, correct this test")
	}
}
