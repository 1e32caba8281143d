package mutants

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A stage whose tests have moved would otherwise fail only when the soak draws one of its mutants.
func TestEveryStageSelectsATestInEachPackage(t *testing.T) {
	tests := make(map[string][]string) // by package
	for _, s := range stages {
		selected := regexp.MustCompile("")
		for _, arg := range s.Args {
			if pattern, ok := strings.CutPrefix(arg, "-run="); ok {
				pattern, _, _ = strings.Cut(pattern, "/") // The rest selects subtests.
				selected = regexp.MustCompile(pattern)
			}
		}
		for _, pkg := range append([]string{s.Package}, s.Also...) {
			if tests[pkg] == nil {
				tests[pkg] = testsOf(t, pkg)
			}
			if !slices.ContainsFunc(tests[pkg], selected.MatchString) {
				t.Errorf("the stage %s selects no test in %s", s.Name, pkg)
			}
		}
	}
}

var testDeclaration = regexp.MustCompile(`func (Test\w+)\(t `)

func testsOf(t *testing.T, pkg string) (names []string) {
	files, err := filepath.Glob(filepath.Join(root, pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range testDeclaration.FindAllSubmatch(source, -1) {
			names = append(names, string(match[1]))
		}
	}
	return names
}
