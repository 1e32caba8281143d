package lint

import (
	"go/ast"
	"os"
	"regexp"
	"slices"
	"testing"
)

// readingStep matches the file of a step in a reading order, and the name at which to begin.
var readingStep = regexp.MustCompile("^\\| \\d+ \\| \\[`([^`]+)`\\]\\S+ \\| `(\\w+)` \\|")

// declares reports whether a file has a function, a method or a type of that name.
func (f *file) declares(name string) bool {
	for n := range ast.Preorder(f.ast) {
		if function, ok := n.(*ast.FuncDecl); ok && function.Name.Name == name {
			return true
		}
		if spec, ok := n.(*ast.TypeSpec); ok && spec.Name.Name == name {
			return true
		}
	}
	return false
}

func TestReadingOrdersNameExistingCode(t *testing.T) {
	for _, page := range []string{clientPage, nodePage, raftstorePage} {
		lines, err := proseLines(os.DirFS("../.."), page)
		if err != nil {
			t.Fatal(err)
		}
		steps := 0
		for _, line := range lines {
			m := readingStep.FindStringSubmatch(line)
			if m == nil {
				continue
			}
			steps++
			path, name := m[1], m[2]
			if !slices.ContainsFunc(allFiles(t), func(f *file) bool { return f.path == path && f.declares(name) }) {
				t.Errorf("%s: %s does not declare %s: correct the reading order", page, path, name)
			}
		}
		if steps == 0 {
			t.Errorf("found no reading order in %s: the lint would pass on anything", page)
		}
	}
}
