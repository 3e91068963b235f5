package lint

import (
	"go/ast"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A page is one Markdown file.
type page struct {
	path string // below the root, with slashes
	text string // without fenced blocks
}

// describesCode reports whether the page is for people who change the code. Three pages of the internals name tests, fields of the
// protocol or methods of AMQP instead.
func (p page) describesCode() bool {
	name, internal := strings.CutPrefix(p.path, "docs/internals/")
	return p.path == "ARCHITECTURE.md" || internal && !slices.Contains([]string{"checklist.md", "protocol.md", "guarantees.md"}, name)
}

var fenced = regexp.MustCompile("(?ms)^ *```.*?^ *```")

// repository returns the paths of all files and folders, and the pages among them.
func repository(t *testing.T) (paths map[string]bool, pages []page) {
	t.Helper()
	paths = map[string]bool{}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := name != "." && name != ".ci" && strings.HasPrefix(d.Name(), ".")
		if d.IsDir() && (hidden || name == "dist" || name == "site" || name == "bin" || d.Name() == "node_modules") {
			return fs.SkipDir
		}
		paths[name] = true
		if path.Ext(name) != ".md" || strings.Contains(name, "/testdata/") {
			return nil
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		pages = append(pages, page{name, fenced.ReplaceAllString(string(text), "")})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths, pages
}

// symbol finds `package.Name` and `package.Type.Member`.
var symbol = regexp.MustCompile("`([a-z]+)\\.([A-Za-z]\\w*(?:\\.\\w+)?)`")

// TestArchitectureNamesExist checks the symbols that ARCHITECTURE.md and docs/internals name.
func TestArchitectureNamesExist(t *testing.T) {
	_, pages := repository(t)
	names := declared(mustSources(t))
	found := 0
	for _, p := range pages {
		if p.describesCode() {
			found += len(symbol.FindAllString(p.text, -1))
			for _, name := range unknownSymbols(p, names) {
				t.Errorf("%s names %s, which no package declares", p.path, name)
			}
		}
	}
	if found < 40 {
		t.Errorf("only %d names were looked up; the pattern is wrong", found)
	}
}

// unknownSymbols returns the symbols of a page that are not among names.
func unknownSymbols(p page, names map[string]bool) (unknown []string) {
	for _, m := range symbol.FindAllStringSubmatch(p.text, -1) {
		isFile := slices.Contains([]string{"go", "json", "log", "md", "proto", "txt", "view", "yaml"}, m[2])
		isOfAMQP := m[1] == "basic" || m[1] == "queue" // classes of its methods
		if name := m[1] + "." + m[2]; !isFile && !isOfAMQP && !names[name] {
			unknown = append(unknown, name)
		}
	}
	return unknown
}

// declared returns what the files declare outside of tests, as package.Name and package.Type.Member.
func declared(files []*source) map[string]bool {
	names := map[string]bool{}
	for _, s := range files {
		if s.test() {
			continue
		}
		prefix := s.file.Name.Name + "."
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv == nil {
					names[prefix+n.Name.Name] = true
				} else {
					names[prefix+receiver(n.Recv.List[0].Type)+"."+n.Name.Name] = true
				}
			case *ast.ValueSpec:
				for _, name := range n.Names {
					names[prefix+name.Name] = true
				}
			case *ast.TypeSpec:
				names[prefix+n.Name.Name] = true
				for _, member := range members(n.Type) {
					for _, name := range member.Names {
						names[prefix+n.Name.Name+"."+name.Name] = true
					}
				}
			default:
				return true
			}
			return false
		})
	}
	return names
}

// members returns the fields of a struct, or the methods of an interface.
func members(e ast.Expr) []*ast.Field {
	switch e := e.(type) {
	case *ast.StructType:
		return e.Fields.List
	case *ast.InterfaceType:
		return e.Methods.List
	}
	return nil
}

// receiver is the name of a method's type, without pointer and type parameters.
func receiver(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return receiver(e.X)
	case *ast.IndexExpr:
		return receiver(e.X)
	case *ast.IndexListExpr:
		return receiver(e.X)
	case *ast.Ident:
		return e.Name
	}
	return ""
}

// TestPagesNameExistingFiles checks the files and folders that any page names.
func TestPagesNameExistingFiles(t *testing.T) {
	paths, pages := repository(t)
	for _, p := range pages {
		for _, name := range unknownFiles(p, paths) {
			t.Errorf("%s names %s, which does not exist", p.path, name)
		}
	}
}

// quotedPath finds `some/path`, `file.go` and `go doc ./some/path`.
var quotedPath = regexp.MustCompile("`(?:go doc (?:-all )?\\./)?([\\w./-]+)`")

// sourceFile matches the name of a source file, but not a pattern such as scenario_NAME.go.
var sourceFile = regexp.MustCompile(`^[a-z0-9_]+\.(go|proto)$`)

// unknownFiles returns the files and folders of a page that are not among paths. A name counts as
// a path if it begins with a folder of the root, or names a source file. It may be relative to the
// page. A source file without a folder may be anywhere.
func unknownFiles(p page, paths map[string]bool) (unknown []string) {
	for _, m := range quotedPath.FindAllStringSubmatch(p.text, -1) {
		name := m[1]
		top, rest, _ := strings.Cut(name, "/")
		isSource := sourceFile.MatchString(path.Base(name))
		isSymbol := strings.ToLower(path.Ext(name)) != path.Ext(name) || strings.Contains(name, ".Test")
		if !isSource && (rest == "" || top == "." || !paths[top] || isSymbol) {
			continue
		}
		name = strings.TrimSuffix(name, "/...")
		found := paths[path.Clean(name)] || paths[path.Join(path.Dir(p.path), name)]
		if !found && rest == "" {
			for file := range paths {
				found = found || path.Base(file) == name
			}
		}
		if !found {
			unknown = append(unknown, name)
		}
	}
	return unknown
}

func TestPlantedNamesAreSeen(t *testing.T) {
	code, err := parse("store/machine.go", []byte("package store\ntype Machine struct{ Level int }\nfunc (m *Machine) Apply() { var local int }\nconst Limit = 1"))
	if err != nil {
		t.Fatal(err)
	}
	p := page{"store/README.md", "`store.Machine.Apply` `store.Machine.Level` `store.Limit` `server.json` `store.Apply` `store.local` `gone.Machine` " +
		"`store/machine.go` `machine.go` `store/...` `main/async` `store/x.TestY` `store/more.go` `more.go` `gone/x.go` `go doc ./store/pages`"}
	if got, want := unknownSymbols(p, declared([]*source{code})), []string{"store.Apply", "store.local", "gone.Machine"}; !slices.Equal(got, want) {
		t.Errorf("unknown symbols: %q, want %q", got, want)
	}
	paths := map[string]bool{"store": true, "store/machine.go": true}
	if got, want := unknownFiles(p, paths), []string{"store/more.go", "more.go", "gone/x.go", "store/pages"}; !slices.Equal(got, want) {
		t.Errorf("unknown files: %q, want %q", got, want)
	}
}
