package lint

import (
	"go/ast"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// openers are the functions that open a server in the process of their caller. bubbles run their argument in virtual time.
var (
	openers = []string{
		"server.Open", "server.OpenOn", "embedded.Open", "embedded.Run", "whole.Open", "perduretest.Start", "perduretest.StartCluster",
		"apitest.InMemory", "apitest.Start", "apitest.OnSockets",
	}
	bubbles = []string{"testnet.Bubble", "synctest.Test"}
)

// nameIn returns the name that an expression refers to: "package.Name", or ".Name" for a method or a field.
func nameIn(s *source, imports map[string]string, n ast.Node) string {
	switch n := n.(type) {
	case *ast.Ident:
		return s.file.Name.Name + "." + n.Name
	case *ast.SelectorExpr:
		if x, ok := n.X.(*ast.Ident); ok && imports[x.Name] != "" {
			return path.Base(imports[x.Name]) + "." + n.Sel.Name
		}
		return "." + n.Sel.Name
	}
	return ""
}

// calledOutsideBubbles returns what a function calls on the real clock, without the calls that give a reason.
func calledOutsideBubbles(s *source, f *ast.FuncDecl) (names []string) {
	imports := s.imports()
	ast.Inspect(f, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		name := nameIn(s, imports, call.Fun)
		if slices.Contains(bubbles, name) || s.ignored(call) {
			return false
		}
		names = append(names, name)
		if name == ".Start" && len(call.Args) == 3 { // of a testrig.Node, which takes an opener
			names = append(names, nameIn(s, imports, call.Args[0]))
		}
		if name == ".Run" && len(call.Args) == 2 { // a subtest may be a function with a name
			names = append(names, nameIn(s, imports, call.Args[1]))
		}
		return true
	})
	return names
}

// bubbleProblems finds the tests of one folder that open a server on the real clock, and give no reason.
// It follows the calls through the test files, and knows methods only by their names.
func bubbleProblems(files []*source) (problems []string) {
	calls, tests := map[string][]string{}, map[string]string{}
	for _, s := range files {
		for _, d := range s.file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || s.ignored(f) {
				continue
			}
			name := "." + f.Name.Name
			if f.Recv == nil {
				name = s.file.Name.Name + name
				if strings.HasPrefix(f.Name.Name, "Test") && f.Name.Name != "TestMain" {
					tests[name] = s.at(f) + ": " + f.Name.Name
				}
			}
			calls[name] = append(calls[name], calledOutsideBubbles(s, f)...)
		}
	}
	opens := slices.Clone(openers)
	for i := 0; i < len(opens); i++ {
		for name, called := range calls {
			if slices.Contains(called, opens[i]) && !slices.Contains(opens, name) {
				opens = append(opens, name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		if slices.Contains(opens, name) {
			problems = append(problems, tests[name]+" opens a server on the real clock, so a stalled machine can fail it; "+
				"use testnet.Bubble, or write `//lint:ignore house reason` above the test or its helper")
		}
	}
	return problems
}

func TestServersRunInBubbles(t *testing.T) {
	folders := map[string][]*source{}
	for _, s := range mustSources(t) {
		if s.test() && s.dir() != "perduretest" { // it tests its default, which is sockets
			folders[s.dir()] = append(folders[s.dir()], s)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(folders)) {
		for _, problem := range bubbleProblems(folders[dir]) {
			t.Error(problem)
		}
	}
}

func TestBubblesSeePlantedCode(t *testing.T) {
	const head = `package server; import ("` + module + `perduretest"; "` + module + `internal/testnet"); func open() { OpenOn() }` + "\n"
	const reason = "//lint:ignore house it counts descriptors\n"
	for code, problems := range map[string]int{
		`func TestF() { perduretest.Start(t) }`:                                       1,
		`func TestF() { three() }; func three() { open() }`:                           1,
		`func TestF() { r.start() }; func (r rig) start() { open() }`:                 1,
		`func TestF() { t.Run("", sub) }; func sub() { open() }`:                      1,
		`func TestF() { open(); testnet.Bubble(t, testF) }`:                           1,
		`func TestF() { testnet.Bubble(t, testF) }; func testF() { open() }`:          0,
		`func TestF() { t.Run("", func() { testnet.Bubble(t, func() { open() }) }) }`: 0,
		`func TestF() { os.Open("") }`:                                                0,
		`func BenchmarkF() { open() }`:                                                0,
		reason + `func TestF() { open() }`:                                            0,
		reason + "func rig() { open() }\nfunc TestF() { rig() }":                      0,
		"func TestF() {\n" + reason + "open() }":                                      0,
	} {
		s, err := parse("server/x_test.go", []byte(head+code))
		if err != nil {
			t.Fatalf("%s: %v", code, err)
		}
		if got := bubbleProblems([]*source{s}); len(got) != problems {
			t.Errorf("%s: %q, want %d problems", code, got, problems)
		}
	}
}
