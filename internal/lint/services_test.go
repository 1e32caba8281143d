package lint

import (
	"go/ast"
	"os"
	"slices"
	"strings"
	"testing"
)

// services returns the packages that nodePage lists under "Services", in order.
func services(t *testing.T) (names []string) {
	lines, err := proseLines(os.DirFS("../.."), nodePage)
	if err != nil {
		t.Fatal(err)
	}
	section := ""
	for _, line := range lines {
		if m := heading.FindStringSubmatch(line); m != nil {
			section = m[1]
		}
		if section == "Services" && strings.HasPrefix(line, "| `") {
			names = append(names, codeSpan.FindStringSubmatch(line)[1])
		}
	}
	return names
}

func TestAServiceImportsOnlyEarlierServices(t *testing.T) {
	order := services(t)
	later := func(p *pkg) (wrong []string) {
		from := slices.Index(order, p.area())
		for _, imported := range p.Imports {
			if to := slices.Index(order, strings.TrimPrefix(imported, module+"/")); from >= 0 && to > from {
				wrong = append(wrong, order[to])
			}
		}
		return wrong
	}
	for _, p := range allPackages(t) {
		if wrong := later(p); len(wrong) > 0 {
			t.Errorf("%s imports %v, which %s lists after it", p.area(), wrong, nodePage)
		}
	}
	if got := later(&pkg{ImportPath: module + "/node/auth", Imports: []string{module + "/node/membership/maps", module + "/node/backup/cuts"}}); len(got) != 1 {
		t.Errorf("got %v, want only node/backup/cuts", got)
	}
}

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
