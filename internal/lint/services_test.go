package lint

import (
	"go/ast"
	"testing"
)

// holdsNode finds the structs of package node that point back to the Node.
func holdsNode(f *file) (messages []string) {
	if f.isTest() || f.dir() != "node" {
		return nil
	}
	for n := range ast.Preorder(f.ast) {
		s, ok := n.(*ast.StructType)
		if !ok {
			continue
		}
		for _, field := range s.Fields.List {
			if star, ok := field.Type.(*ast.StarExpr); ok {
				if id, ok := star.X.(*ast.Ident); ok && id.Name == "Node" {
					messages = append(messages, f.at(field)+": a struct holds the Node: give it only the components that it uses")
				}
			}
		}
	}
	return messages
}

func TestNoStructHoldsTheNode(t *testing.T) {
	check(t, holdsNode)
	checkSnippets(t, holdsNode, []snippet{
		{"field", "node/a.go", `package node; type a struct{ n *Node }`, 1},
		{"embedded", "node/a.go", `package node; type a struct{ *Node }`, 1},
		{"an entry of the map", "node/a.go", `package node; type a struct{ n *shardmap.Node }`, 0},
	})
}
