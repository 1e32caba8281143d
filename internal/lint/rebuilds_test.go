package lint

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// maxRebuilds allows for the examples of package client, which must stay in its folder.
const maxRebuilds = 2

// rebuilds picks the packages that are compiled again for the tests of another one. go list prints
// them as "package [tested.test]".
func rebuilds(listing string) (found []string) {
	for line := range strings.Lines(listing) {
		line = strings.TrimSpace(line)
		name, tested, isVariant := strings.Cut(strings.TrimSuffix(line, ".test]"), " [")
		if isVariant && strings.TrimSuffix(name, "_test") != tested {
			found = append(found, line)
		}
	}
	return found
}

// If a package has internal tests, and external ones that import something above it, Go compiles
// everything in between again. Each such package above Pebble takes seconds.
func TestTestsRebuildFewPackages(t *testing.T) {
	allFiles(t) // A cached result must depend on the sources.
	list := exec.Command("go", "list", "-C", "../..", "-test", "-deps", "./...")
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	if found := rebuilds(strings.ReplaceAll(string(out), module+"/", "")); len(found) > maxRebuilds {
		t.Errorf("tests cause %d extra compilations, want at most %d; move the external tests of the "+
			"package in brackets to tests/gate:\n%s", len(found), maxRebuilds, strings.Join(found, "\n"))
	}

	got := rebuilds("a\nb\na [a.test]\nb [a.test]\na_test [a.test]\na.test\n")
	if want := []string{"b [a.test]"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
