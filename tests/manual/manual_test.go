package manual

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestCompare(t *testing.T) {
	for _, c := range []struct {
		name, shown, printed string
		same                 bool
	}{
		{"numbers and spaces", "n1   up  127.0.0.1:7401  1,204", "n3\tup 10.0.0.3:21000 7", true},
		{"sizes and durations", "2.0 KiB in 1m3s", "900 B in 12ms", true},
		{"durations with a space", "took 38 µs", "took 2.96 ms", true},
		{"times, IDs and paths", "2027-01-04T10:00:00Z 3fa9c2d1 in /mnt/a", "2000-01-01T00:00:01.5Z 00417788 in /b/c", true},
		{"the order of lines", "up\ndown", "down\nup\nup", true},
		{"an excerpt", "up\n...", "down\nup", true},
		{"a shortened line", "error: ... try again", "error: n2 is down; try again", true},
		{"another word", "n1 up", "n1 down", false},
		{"another column", "NODE STATE", "NODE STATE ZONE", false},
		{"another kind of value", "took 2s", "took 2 KiB", false},
		{"a line that is no longer printed", "up\ndown\n...", "up", false},
		{"a new line", "up", "up\nwarning", false},
		{"a block without output", "...", "up", false},
		{"a block of wildcards", "......", "up", false},
	} {
		err := Compare(c.shown, c.printed)
		if same := err == nil; same != c.same {
			t.Errorf("%s: Compare(%q, %q) = %v", c.name, c.shown, c.printed, err)
		}
	}
}

func TestAMalformedNameIsRefused(t *testing.T) {
	const block = "```text\nup\n```\n"
	if blocks, err := blocksOf("a.md", "<!-- output: a-1 -->\n"+block); err != nil || len(blocks) != 1 {
		t.Errorf("a correct page has the blocks %v and the error %v", blocks, err)
	}
	for _, name := range []string{"<!-- output: a -->\n\n", "<!-- output: A_1 -->\n", "<!--output: a-->\n"} {
		if _, err := blocksOf("a.md", name+block); err == nil {
			t.Errorf("accepted %q", name)
		}
	}
}

func TestEveryBlockHasItsOwnNameAndATest(t *testing.T) {
	blocks, err := Blocks()
	if err != nil {
		t.Fatal(err)
	}
	if len(blocks) == 0 {
		t.Fatal("found no blocks")
	}
	tested := namesInTests(t)
	pages := map[string]string{}
	for _, block := range blocks {
		if other, taken := pages[block.Name]; taken {
			t.Errorf("%s and %s both have a block called %s", other, block.Page, block.Name)
		}
		pages[block.Name] = block.Page
		if !slices.Contains(tested, block.Name) {
			t.Errorf("%s: no test in cmd or tests compares the block %s with the output of a command", block.Page, block.Name)
		}
	}
}

var (
	nameInScript = regexp.MustCompile(`(?m)^(?:\[\S+\] )*manual (\S+) `)
	nameInGo     = regexp.MustCompile(`"([a-z0-9-]+)"`)
)

// namesInTests returns the names that scripts compare. Go tests pass theirs through helpers, so every
// string counts in the tests of a package that calls Check.
func namesInTests(t *testing.T) (names []string) {
	root, err := Root()
	if err != nil {
		t.Fatal(err)
	}
	repository := os.DirFS(root)
	inPackage := map[string][]string{}
	checks := map[string]bool{}
	visit := func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && (entry.Name() == "node_modules" || entry.Name() == "vendor") {
			return fs.SkipDir
		}
		script := strings.HasSuffix(file, ".txtar")
		if !script && !strings.HasSuffix(file, "_test.go") {
			return nil
		}
		text, err := fs.ReadFile(repository, file)
		if err != nil {
			return err
		}
		if script {
			names = append(names, namesIn(nameInScript, string(text))...)
			return nil
		}
		dir := path.Dir(file)
		inPackage[dir] = append(inPackage[dir], string(text))
		if strings.Contains(string(text), "manual."+"Check(") { // in two parts, so that this file does not count
			checks[dir] = true
		}
		return nil
	}
	for _, top := range []string{"cmd", "tests"} {
		if err := fs.WalkDir(repository, top, visit); err != nil {
			t.Fatal(err)
		}
	}
	for dir := range checks {
		names = append(names, namesIn(nameInGo, strings.Join(inPackage[dir], "\n"))...)
	}
	return names
}

func namesIn(pattern *regexp.Regexp, text string) (names []string) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		names = append(names, match[1])
	}
	return names
}
