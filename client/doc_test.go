package client_test

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The package comment is the map of the API, so each of its links must lead to a name.
func TestPackageCommentLinksExist(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		if !strings.HasSuffix(name, "_test.go") {
			files = append(files, must[*ast.File](t)(parser.ParseFile(fset, name, nil, parser.ParseComments|parser.SkipObjectResolution)))
		}
	}
	p := must[*doc.Package](t)(doc.NewFromFiles(fset, files, "github.com/perdure/perdure/client"))
	if dead := regexp.MustCompile(`\[[\w.]+\]`).FindAll(p.HTML(p.Doc), -1); len(dead) > 0 {
		t.Errorf("doc.go links to names that do not exist: %s", dead)
	}
}
