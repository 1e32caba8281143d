package lint

import (
	"go/ast"
	"strings"
	"testing"
)

// ownFeatureCheck finds product code that uses the cluster version of a feature without its row.
func ownFeatureCheck(f *file) (messages []string) {
	testSupport := f.isTest() || within(f.dir(), "tests") || strings.HasSuffix(f.dir(), "test")
	if testSupport || f.dir() == "internal/feature" {
		return nil
	}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok && isFeatureLevel(s) {
			messages = append(messages, f.at(n)+": "+s.Sel.Name+": call EnabledAt on its row in internal/feature")
		}
		return true
	})
	return messages
}

func isFeatureLevel(s *ast.SelectorExpr) bool {
	from, ok := s.X.(*ast.Ident)
	name := s.Sel.Name
	isBound := name == "FirstLevel" || name == "OldestLevel" || name == "NewestLevel"
	return ok && from.Name == "shardmap" && strings.HasSuffix(name, "Level") && !isBound
}

func TestOnlyTheFeatureTableEnablesFeatures(t *testing.T) {
	check(t, ownFeatureCheck)
	checkSnippets(t, ownFeatureCheck, []snippet{
		{"comparison", "node/a.go", `package a; var on = 3 >= shardmap.FlushLevel`, 1},
		{"the newest", "node/a.go", `package a; var v = shardmap.NewestLevel`, 0},
		{"in a test", "node/a_test.go", `package a; var v = shardmap.FlushLevel`, 0},
	})
}
