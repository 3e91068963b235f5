//go:build versions

package lastclient

import (
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
)

// exportedNames returns the exported top-level names of a package, without its methods.
func exportedNames(t *testing.T, dir string) map[string]bool {
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, path := range files {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for name := range file.Scope.Objects {
			names[name] = ast.IsExported(name) && !strings.HasSuffix(path, "_test.go")
		}
	}
	names["Client"] = false // package client has one too
	return names
}

// withAdminPackage takes the upgrade step of CHANGELOG.md: c.Admin() becomes admin.New(c), and the moved names come from that package.
func withAdminPackage(t *testing.T, text string, moved map[string]bool) string {
	const as = "adminpackage" // the tests have variables with the name admin
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", text, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	changed := false
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if s, ok := n.Fun.(*ast.SelectorExpr); ok && s.Sel.Name == "Admin" && len(n.Args) == 0 {
				n.Fun, n.Args, changed = ast.NewIdent(as+".New"), []ast.Expr{s.X}, true
			}
		case *ast.SelectorExpr:
			x, ok := n.X.(*ast.Ident)
			if !ok || x.Name != "client" {
				break
			}
			if n.Sel.Name == "Admin" {
				x.Name, n.Sel.Name, changed = as, "Client", true
			} else if moved[n.Sel.Name] {
				x.Name, changed = as, true
			}
		}
		return true
	})
	if !changed {
		return text
	}
	var out strings.Builder
	if err := format.Node(&out, files, file); err != nil {
		t.Fatal(err)
	}
	text = strings.Replace(out.String(), "\nimport (", "\nimport (\n"+as+` "github.com/perdure/perdure/client/admin"`, 1)
	if strings.Contains(text, `"github.com/perdure/perdure/client"`) {
		text += "\nvar _ client.Client\n"
	}
	return text
}
