package lint

import (
	"fmt"
	"go/ast"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const guaranteesPage = "internal/lint/testdata/guarantees.md"

var (
	// named matches a test in guaranteesPage: an optional directory and a function.
	named = regexp.MustCompile("`(?:([a-z0-9/]+)\\.)?(Test[A-Z]\\w*)`")
	// namedRule matches a rule that stands for the tests with its ID in their names.
	namedRule = regexp.MustCompile("`([A-Z]+[0-9]+)`")
	// testedRule matches such an ID in the name of a test.
	testedRule = regexp.MustCompile(`([A-Z]+[0-9]+)_`)
)

// unproven reports the guarantees and rules on a page that have no test, and the names that match
// no test or several. Guarantees are the rows of tables with a column called Tests. dirs maps
// the name of each test to the directories that declare it.
func unproven(page string, dirs map[string][]string) (messages []string) {
	tested := map[string]bool{}
	for test := range dirs {
		for _, m := range testedRule.FindAllStringSubmatch(test, -1) {
			tested[m[1]] = true
		}
	}
	for line, columns := range tableRows(page) {
		tests := named.FindAllStringSubmatch(columns[len(columns)-1], -1)
		if len(tests) == 0 {
			messages = append(messages, fmt.Sprintf("%s:%d: promises %q and names no test that shows it", guaranteesPage, line, strings.TrimSpace(columns[0])))
		}
	}
	for i, line := range strings.Split(page, "\n") {
		for _, m := range named.FindAllStringSubmatch(line, -1) {
			switch dir, found := m[1], dirs[m[2]]; {
			case dir == "" && len(found) > 1:
				messages = append(messages, fmt.Sprintf("%s:%d: %s is in %v: say which, as in `%s.%s`", guaranteesPage, i+1, m[2], found, found[0], m[2]))
			case len(found) == 0 || dir != "" && !slices.Contains(found, dir):
				messages = append(messages, fmt.Sprintf("%s:%d: there is no test %s: name the one that shows the promise now", guaranteesPage, i+1, m[0]))
			}
		}
		for _, m := range namedRule.FindAllStringSubmatch(line, -1) {
			if !tested[m[1]] {
				messages = append(messages, fmt.Sprintf("%s:%d: no test has %s in its name", guaranteesPage, i+1, m[1]))
			}
		}
	}
	return messages
}

// tableRows is the rows of the tables whose last column is called Tests, by line.
func tableRows(page string) map[int][]string {
	rows := map[int][]string{}
	inside := false
	for i, line := range strings.Split(page, "\n") {
		columns := strings.Split(strings.Trim(line, "|"), "|")
		switch {
		case !strings.HasPrefix(line, "|"):
			inside = false
		case strings.TrimSpace(columns[len(columns)-1]) == "Tests":
			inside = true
		case inside && !strings.HasPrefix(line, "|---"):
			rows[i+1] = columns
		}
	}
	return rows
}

func TestPromisesAreShownByTests(t *testing.T) {
	page, err := os.ReadFile("../../" + guaranteesPage)
	if err != nil {
		t.Fatal(err)
	}
	dirs := map[string][]string{}
	for _, f := range allFiles(t) {
		if !f.isTest() {
			continue
		}
		for _, name := range testFunctions(f) {
			dirs[name] = append(dirs[name], f.dir())
		}
	}
	for _, message := range unproven(string(page), dirs) {
		t.Error(message)
	}
	if n := len(tableRows(string(page))); n < 70 {
		t.Errorf("%s has %d promises: the tables are not read", guaranteesPage, n)
	}
}

func TestUnprovenPromisesAreFound(t *testing.T) {
	dirs := map[string][]string{"TestA": {"a/b", "c"}, "TestL1_TX12_C": {"c"}}
	const head = "| Call | Guarantee | Tests |\n|---|---|---|\n"
	for _, tc := range []struct {
		name, page string
		wrong      int
	}{
		{"shown", head + "| put | is put | `a/b.TestA` |\n", 0},
		{"shown by several", head + "| put | is put | `a/b.TestA` `a/b.TestA` |\n", 0},
		{"not shown", head + "| put | is put | |\n", 1},
		{"no such test", head + "| put | is put | `a/b.TestB` |\n", 1},
		{"elsewhere", head + "| put | is put | `b.TestA` |\n", 1},
		{"unique name", head + "| put | is put | `TestL1_TX12_C` |\n", 0},
		{"unknown name", head + "| put | is put | `TestB` |\n", 1},
		{"tested rules", "Rules: `L1`, `TX12`.\n", 0},
		{"untested rules", "Rules: `TX1`, `X12`.\n", 2},
		{"ambiguous name", head + "| put | is put | `TestA` |\n", 1},
		{"in the text", "See `a/b.TestB`.\n", 1},
		{"another table", "| word | meaning |\n|---|---|\n| put | is put |\n", 0},
	} {
		if got := unproven(tc.page, dirs); len(got) != tc.wrong {
			t.Errorf("%s: got %d messages, want %d: %q", tc.name, len(got), tc.wrong, got)
		}
	}
}

// testFunctions are the names of a file's tests.
func testFunctions(f *file) (names []string) {
	for _, d := range f.ast.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && strings.HasPrefix(fn.Name.Name, "Test") {
			names = append(names, fn.Name.Name)
		}
	}
	return names
}
