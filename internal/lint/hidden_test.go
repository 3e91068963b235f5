package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// hiddenStatements refuses a line such as "if l.mu.Unlock(); done {". Its reader sees a condition, and overlooks the effect.
var hiddenStatements = lineRule{advice: "a new line hides a statement in a condition; give the statement its own line", find: hiddenLines}

func hiddenLines(s *source) (lines []int) {
	ast.Inspect(s.file, func(n ast.Node) bool {
		var first ast.Stmt
		var condition ast.Node
		switch n := n.(type) {
		case *ast.IfStmt:
			first, condition = n.Init, n.Cond
		case *ast.SwitchStmt:
			first, condition = n.Init, &ast.SwitchStmt{Tag: n.Tag, Body: n.Body}
		case *ast.TypeSwitchStmt:
			first, condition = n.Init, n.Assign
		}
		if first != nil && !servesCondition(first, condition) {
			lines = append(lines, s.fset.Position(first.Pos()).Line)
		}
		return true
	})
	return lines
}

// servesCondition reports whether a statement declares variables, or sets a value that the condition tests, as in "if err = f(); err != nil".
func servesCondition(first ast.Stmt, condition ast.Node) bool {
	assignment, ok := first.(*ast.AssignStmt)
	if !ok || assignment.Tok != token.ASSIGN {
		return ok && assignment.Tok == token.DEFINE
	}
	for n := range ast.Preorder(condition) {
		tested, ok := n.(ast.Expr)
		if ok && slices.ContainsFunc(assignment.Lhs, func(set ast.Expr) bool { return types.ExprString(set) == types.ExprString(tested) }) {
			return true
		}
	}
	return false
}

func TestNoNewHiddenStatements(t *testing.T) { hiddenStatements.check(t) }

func TestPlantedHiddenStatementsAreSeen(t *testing.T) {
	for head, want := range map[string]int{
		"if l.mu.Unlock(); done":   1,
		"if n++; n > 3":            1,
		"if n += 2; n > 3":         1,
		"if c <- 1; done":          1,
		"if l.list = nil; done":    1,
		"switch f(); n":            1,
		"switch f(); v.(type)":     1,
		"if done":                  0,
		"if v, ok := m[k]; ok":     0,
		"if err = f(); err != nil": 0,
		"switch n = f(); n":        0,
	} {
		s, err := parse("store/x.go", []byte("package x; func f() { "+head+" {} }"))
		if err != nil {
			t.Fatal(err)
		}
		if got := hiddenStatements.problems([]*source{s}, nil); len(got) != want {
			t.Errorf("%s: %q, want %d problems", head, got, want)
		}
	}
}
