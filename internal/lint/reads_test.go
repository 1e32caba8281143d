package lint

import (
	"go/ast"
	"slices"
	"testing"
)

// unboundedReadsAllowed lists test tools, build tools, and code that reads only /proc.
var unboundedReadsAllowed = []string{
	"tests", "deploy", "internal/cmd", "internal/testing/released", "cluster/local/localtest", "cluster/local/table_linux.go",
}

func unboundedRead(f *file) (messages []string) {
	if f.isTest() || slices.ContainsFunc(unboundedReadsAllowed, func(p string) bool { return within(f.path, p) }) {
		return nil
	}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			return !isLimitedReadAll(n)
		case *ast.SelectorExpr:
			if of, is := n.X.(*ast.Ident); is && slices.Contains([]string{"os.ReadFile", "io.ReadAll", "tls.LoadX509KeyPair"}, of.Name+"."+n.Sel.Name) {
				messages = append(messages, f.at(n)+": a read without a size limit: use internal/bounded")
			}
		}
		return true
	})
	return messages
}

func isLimitedReadAll(call *ast.CallExpr) bool {
	if of, name := callee(call); of != "io" || name != "ReadAll" {
		return false
	}
	source, is := call.Args[0].(*ast.CallExpr)
	if !is {
		return false
	}
	_, name := callee(source)
	return name == "LimitReader" || name == "MaxBytesReader" || name == "NewSectionReader"
}

func TestReadsHaveASizeLimit(t *testing.T) {
	check(t, unboundedRead)
	checkSnippets(t, unboundedRead, []snippet{
		{"call", "node/a.go", `package a; func f() { os.ReadFile(p); io.ReadAll(r) }`, 2},
		{"function value", "node/a.go", `package a; var read = os.ReadFile`, 1},
		{"limited", "node/a.go", `package a; func f() { io.ReadAll(io.LimitReader(r, 1)) }`, 0},
	})
}
