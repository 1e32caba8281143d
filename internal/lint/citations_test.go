package lint

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const movedPage = "docs/moved.md"

var (
	citation = regexp.MustCompile(`\bdocs/[a-z0-9/-]+\.md(?:#[\w-]+)?`)
	// movedRow matches an old path, and the text and the target of the link to the new one.
	movedRow = regexp.MustCompile("^\\| `([^`]+)` " + `\| \[([^\]]+)\]\(([^)]+)\) \|$`)
)

// readMoves returns the new path for each old one in the table of moved pages, and a message for
// each faulty row. Paths start at the module's root, and can have an anchor.
func readMoves(tree fs.FS) (moves map[string]string, messages []string) {
	lines, err := proseLines(tree, movedPage)
	if err != nil {
		return nil, []string{err.Error()}
	}
	moves = map[string]string{}
	for i, line := range lines {
		if !strings.HasPrefix(line, "|") || line == "| Old path | New path |" || line == "|---|---|" {
			continue
		}
		if err := addMove(tree, moves, line); err != nil {
			messages = append(messages, fmt.Sprintf("%s:%d: %v", movedPage, i+1, err))
		}
	}
	return moves, messages
}

func addMove(tree fs.FS, moves map[string]string, row string) error {
	m := movedRow.FindStringSubmatch(row)
	if m == nil {
		return fmt.Errorf("got %q, want an old path in backquotes and a link to the new one", row)
	}
	old, shown, target := m[1], m[2], path.Join(path.Dir(movedPage), m[3])
	switch {
	case moves[old] != "":
		return fmt.Errorf("%s already has a row", old)
	case resolveLink(tree, "README.md", old) == nil:
		return fmt.Errorf("%s still exists", old)
	case shown != target:
		return fmt.Errorf("the link shows %s, but leads to %s", shown, target)
	}
	moves[old] = target
	return resolveLink(tree, "README.md", target)
}

// currentPath applies the moves to a link. A section without a row follows its page.
func currentPath(moves map[string]string, link string) string {
	if target, ok := moves[link]; ok {
		return target
	}
	page, anchor, _ := strings.Cut(link, "#")
	if target, ok := moves[page]; ok {
		page, _, _ = strings.Cut(target, "#")
		return page + "#" + anchor
	}
	return link
}

// brokenReleasedLinks checks the table of moved pages, and then resolves the links through it.
func brokenReleasedLinks(tree fs.FS, links string) []string {
	moves, messages := readMoves(tree)
	for link := range strings.FieldsSeq(links) {
		if err := resolveLink(tree, "README.md", currentPath(moves, link)); err != nil {
			messages = append(messages, fmt.Sprintf("a release links to %s: %v; keep it or add a row to %s", link, err, movedPage))
		}
	}
	return messages
}

// Installed error messages and help texts cannot be changed, so readers must be able to find the
// target of each of their links.
func TestReleasedLinksResolve(t *testing.T) {
	links, err := os.ReadFile("testdata/released-links.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, message := range brokenReleasedLinks(os.DirFS("../.."), string(links)) {
		t.Error(message)
	}

	row := func(old, target string) string {
		return fmt.Sprintf("| `docs/%s` | [docs/%s](%[2]s) |\n", old, target)
	}
	for _, tc := range []struct {
		name, table, links string
		wrong              int
	}{
		{"not moved", "", "docs/b.md docs/b.md#one", 0},
		{"moved page", row("a.md", "b.md"), "docs/a.md docs/a.md#one", 0},
		{"page that became a section", row("a.md", "b.md#one"), "docs/a.md docs/a.md#two", 0},
		{"renamed section", row("a.md", "b.md") + row("a.md#old", "b.md#two"), "docs/a.md#old", 0},
		{"no row", "", "docs/a.md docs/b.md#old", 2},
		{"lost section", row("a.md", "b.md#one"), "docs/a.md#old", 1},
		{"missing target", row("a.md", "c.md"), "", 1},
		{"missing anchor", row("a.md", "b.md#old"), "", 1},
		{"old path exists", row("b.md#one", "b.md#two"), "", 1},
		{"duplicate", row("a.md", "b.md") + row("a.md", "b.md#one"), "", 1},
		{"misleading text", "| `docs/a.md` | [docs/c.md](b.md) |", "", 1},
		{"malformed row", "| docs/a.md | docs/b.md |", "", 1},
	} {
		tree := fstest.MapFS{"docs/b.md": {Data: []byte("## One\n## Two\n")}, movedPage: {Data: []byte(tc.table)}}
		if got := brokenReleasedLinks(tree, tc.links); len(got) != tc.wrong {
			t.Errorf("%s: got %d messages, want %d: %q", tc.name, len(got), tc.wrong, got)
		}
	}
}

func TestSourceLinksResolve(t *testing.T) {
	tree := os.DirFS("../..")
	extensions := []string{".go", ".proto", ".yaml", ".json", ".service", ".sh", ".txt", ".js", ".html", ".mk"}
	found := 0
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		foreign := slices.Contains([]string{".git", ".python", "bin", "dist", "node_modules", "vendor"}, entry.Name())
		if entry.IsDir() && (foreign || name == "internal/lint") {
			return fs.SkipDir
		}
		isSource := name == "Makefile" || slices.Contains(extensions, path.Ext(name))
		if !entry.Type().IsRegular() || !isSource {
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		for line := range strings.Lines(string(text)) {
			if !strings.Contains(line, "docs/") { // the pattern is slow
				continue
			}
			for _, link := range citation.FindAllString(line, -1) {
				found++
				if err := resolveLink(tree, "README.md", link); err != nil {
					t.Errorf("%s: broken link to %s: %v", name, link, err)
				}
			}
		}
		return err
	})
	if err != nil || found == 0 {
		t.Fatalf("found %d links: %v", found, err)
	}
}
