package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// hiddenSteps finds each if whose header changes something that its condition does not test.
func hiddenSteps(f *file) (messages []string) {
	for n := range ast.Preorder(f.ast) {
		s, ok := n.(*ast.IfStmt)
		if !ok {
			continue
		}
		tested := func(changed ast.Expr) bool { return mentions(s.Cond, changed) }
		untested := func(step []ast.Expr) bool { return !slices.ContainsFunc(step, tested) }
		if slices.ContainsFunc(stepsOf(s.Init), untested) {
			messages = append(messages, f.at(s)+": the header of this if changes something that its condition "+
				"does not test: put that statement on its own line before the if")
		}
	}
	return messages
}

// stepsOf returns what each step of a statement may change. All results of one call are one step, so
// it is enough to test its error.
func stepsOf(statement ast.Stmt) (steps [][]ast.Expr) {
	switch s := statement.(type) {
	case *ast.IncDecStmt:
		return [][]ast.Expr{{s.X}}
	case *ast.SendStmt:
		return [][]ast.Expr{{s.Chan}}
	case *ast.ExprStmt:
		return [][]ast.Expr{operandsOf(s.X)}
	case *ast.AssignStmt:
		if s.Tok == token.DEFINE { // The new variables end with the if.
			return nil
		}
		if len(s.Rhs) == 1 {
			return [][]ast.Expr{s.Lhs}
		}
		for _, target := range s.Lhs {
			steps = append(steps, []ast.Expr{target})
		}
	}
	return steps
}

// operandsOf returns what a call or a receive may change: its receiver and arguments, or its channel.
func operandsOf(e ast.Expr) (operands []ast.Expr) {
	switch e := e.(type) {
	case *ast.UnaryExpr:
		return []ast.Expr{e.X}
	case *ast.CallExpr:
		if method, ok := e.Fun.(*ast.SelectorExpr); ok {
			operands = append(operands, method.X)
		}
		return append(operands, e.Args...)
	}
	return nil
}

// mentions reports whether a condition names what was changed. For an element, its map or slice counts.
func mentions(condition, changed ast.Expr) bool {
	switch e := changed.(type) {
	case *ast.BasicLit:
		return false
	case *ast.IndexExpr:
		return mentions(condition, e.X)
	case *ast.StarExpr:
		return mentions(condition, e.X)
	case *ast.UnaryExpr:
		return mentions(condition, e.X)
	}
	want := types.ExprString(changed)
	fields := map[ast.Expr]bool{} // The n of a.n is not the variable n.
	for n := range ast.Preorder(condition) {
		if selector, ok := n.(*ast.SelectorExpr); ok {
			fields[selector.Sel] = true
		}
		if e, ok := n.(ast.Expr); ok && !fields[e] && types.ExprString(e) == want {
			return true
		}
	}
	return false
}

// longAssignments finds the statements and declarations that assign three or more values at once.
func longAssignments(f *file) (messages []string) {
	for n := range ast.Preorder(f.ast) {
		values := 0
		switch n := n.(type) {
		case *ast.AssignStmt:
			values = len(n.Rhs)
		case *ast.ValueSpec:
			values = len(n.Values)
		}
		if values >= 3 {
			messages = append(messages, fmt.Sprintf("%s: %d values are assigned at once: assign each on its own line", f.at(n), values))
		}
	}
	return messages
}

// inFunction makes a snippet of one statement.
func inFunction(statement string, wrong int) snippet {
	return snippet{statement, "a/a.go", "package a; func f() { " + statement + " }", wrong}
}

func TestHiddenStepsAreFound(t *testing.T) {
	checkSnippets(t, hiddenSteps, []snippet{
		inFunction("if u.slowRuns++; u.now()-u.began < limit {}", 1),
		inFunction("if n = 0; done {}", 1),
		inFunction("if n += 2; a.n > 0 {}", 1),
		inFunction("if a.n = 1; b.n > 0 {}", 1),
		inFunction("if a, b = x, y; a > 0 {}", 1),
		inFunction("if a, b = f(); done {}", 1),
		inFunction("if m[k] = v; k > 0 {}", 1),
		inFunction("if _ = f(); done {}", 1),
		inFunction("if mu.Lock(); done {}", 1),
		inFunction("if add(1); n > 1 {}", 1),
		inFunction("if c <- 1; done {}", 1),
		inFunction("if <-c; done {}", 1),
		inFunction("if a {} else if n++; b {}", 1),
		inFunction("go func() { if n++; b {} }()", 1),

		inFunction("if done {}", 0),
		inFunction("if u.runs++; u.runs > limit {}", 0),
		inFunction("if err = f(); err != nil {}", 0),
		inFunction("if a.v, err = f(); errors.Is(err, io.EOF) {}", 0),
		inFunction("if v, ok = m[k]; !ok {}", 0),
		inFunction("if a, b = x, y; a > b {}", 0),
		inFunction("if a = f(); a.n > 0 {}", 0),
		inFunction("if m[k] = v; len(m) > limit {}", 0),
		inFunction("if *p = f(); p.n > 0 {}", 0),
		inFunction("if err := f(); other { log(err) }", 0),
		inFunction("if delete(m, k); len(m) == 0 {}", 0),
		inFunction("if q.pop(); q.empty() {}", 0),
		inFunction("if decode(&v); v.n > 0 {}", 0),
		inFunction("for n++; done; {}", 0),
	})
}

func TestLongAssignmentsAreFound(t *testing.T) {
	checkSnippets(t, longAssignments, []snippet{
		inFunction("a, b, c = x, y, z", 1),
		inFunction("a, b, c, d := 1, 2, f(), g()", 1),
		inFunction("var a, b, c = 1, 2, 3", 1),
		inFunction("const a, b, c = 1, 2, 3", 1),
		inFunction("for a, b, c := 1, 2, 3; ; {}", 1),

		inFunction("a, b = b, a", 0),
		inFunction("a, b, c, err := f(x, y, z)", 0),
		inFunction("var a, b, c = f()", 0),
		inFunction("var a, b, c int", 0),
		inFunction("return a, b, c", 0),
	})
}
