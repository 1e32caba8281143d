package lint

import (
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	codeSpan = regexp.MustCompile("`([^`]+)`")
	// sourcePath matches a path with a directory, or the name of a Go file.
	sourcePath = regexp.MustCompile(`^(?:[\w.-]+/[\w./-]*|\w+\.go)$`)
	// linkTarget matches the target of an inline link or image, or of a link definition.
	linkTarget = regexp.MustCompile(`\]\(([^)\s]+)[^)]*\)|^\[[^\]]+\]:\s+(\S+)`)
	inlineLink = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
	heading    = regexp.MustCompile(`^#{1,6} +(.*)`)
	notInSlug  = regexp.MustCompile(`[^\pL\pN_ -]`)
)

// proseLines returns the lines of a Markdown page, with those of fenced code blocks left empty.
func proseLines(tree fs.FS, page string) ([]string, error) {
	text, err := fs.ReadFile(tree, page)
	lines := strings.Split(string(text), "\n")
	fenced := false
	for i, line := range lines {
		fence := strings.HasPrefix(strings.TrimSpace(line), "```")
		if fence {
			fenced = !fenced
		}
		if fence || fenced {
			lines[i] = ""
		}
	}
	return lines, err
}

// namedPaths returns the packages and files that a page names: every code span that looks like a
// path, and every code span in the first column of the table under the heading "Packages".
func namedPaths(lines []string) (paths []string) {
	section := ""
	for _, line := range lines {
		if m := heading.FindStringSubmatch(line); m != nil {
			section = m[1]
		}
		firstCell := ""
		if section == "Packages" && strings.HasPrefix(line, "|") {
			firstCell, _, _ = strings.Cut(line[1:], "|")
		}
		for _, m := range codeSpan.FindAllStringSubmatch(line, -1) {
			if sourcePath.MatchString(m[1]) || strings.Contains(firstCell, m[0]) {
				paths = append(paths, path.Clean(m[1]))
			}
		}
	}
	return paths
}

func TestArchitectureNamesExistingPaths(t *testing.T) {
	tree := os.DirFS("../..")
	for _, page := range mapPages {
		lines, err := proseLines(tree, page)
		if err != nil {
			t.Fatal(err)
		}
		paths := namedPaths(lines)
		if len(paths) == 0 {
			t.Fatalf("found no paths in %s: the lint would pass on anything", page)
		}
		for _, name := range paths {
			if _, err := fs.Stat(tree, name); err != nil {
				t.Errorf("%s names %s, which does not exist: give its path from the module's root", page, name)
			}
		}
	}

	got := namedPaths([]string{"`kvctl get a/b` uses `a/b/` and `c.go`.", "## Packages", "| `d`, `e/f` | `g` |"})
	if want := []string{"a/b", "c.go", "d", "e/f"}; !slices.Equal(got, want) {
		t.Errorf("got paths %q, want %q", got, want)
	}
}

// anchorsOf returns the anchors that GitHub generates for the headings of a page.
func anchorsOf(lines []string) (anchors []string) {
	seen := map[string]int{}
	for _, line := range lines {
		m := heading.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		title := strings.ToLower(strings.TrimSpace(inlineLink.ReplaceAllString(m[1], "$1")))
		slug := strings.ReplaceAll(notInSlug.ReplaceAllString(title, ""), " ", "-")
		if n := seen[slug]; n > 0 {
			anchors = append(anchors, fmt.Sprintf("%s-%d", slug, n))
		} else {
			anchors = append(anchors, slug)
		}
		seen[slug]++
	}
	return anchors
}

// resolveLink returns an error if a relative link on a page leads to no file or no heading.
func resolveLink(tree fs.FS, page, link string) error {
	u, err := url.Parse(link)
	if err != nil || u.IsAbs() {
		return err
	}
	target := page
	if u.Path != "" {
		target = path.Join(path.Dir(page), u.Path)
	}
	if _, err := fs.Stat(tree, target); err != nil {
		return err
	}
	if u.Fragment == "" || path.Ext(target) != ".md" {
		return nil
	}
	lines, err := proseLines(tree, target)
	if err == nil && !slices.Contains(anchorsOf(lines), u.Fragment) {
		return fmt.Errorf("%s has no such heading", target)
	}
	return err
}

// brokenLinks returns a message for each link on a page that does not resolve.
func brokenLinks(tree fs.FS, page string) (messages []string) {
	lines, err := proseLines(tree, page)
	if err != nil {
		return []string{err.Error()}
	}
	for i, line := range lines {
		for _, m := range linkTarget.FindAllStringSubmatch(codeSpan.ReplaceAllString(line, ""), -1) {
			link := m[1] + m[2]
			if err := resolveLink(tree, page, link); err != nil {
				messages = append(messages, fmt.Sprintf("%s:%d: broken link to %s: %v", page, i+1, link, err))
			}
		}
	}
	return messages
}

func manualPages(t *testing.T, tree fs.FS) []string {
	t.Helper()
	pages := []string{"README.md", "CONTRIBUTING.md", "CHANGELOG.md", "internal/README.md", "tests/README.md", clientPage, clusterPage, nodePage, raftstorePage}
	pages = append(pages, "tests/console/README.md", guaranteesPage, prefixesPage)
	err := fs.WalkDir(tree, "docs", func(name string, _ fs.DirEntry, err error) error {
		if path.Base(name) == "node_modules" {
			return fs.SkipDir
		}
		if path.Ext(name) == ".md" {
			pages = append(pages, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

func TestDocumentationLinksResolve(t *testing.T) {
	tree := os.DirFS("../..")
	for _, page := range manualPages(t, tree) {
		for _, message := range brokenLinks(tree, page) {
			t.Error(message)
		}
	}

	const other = "# The `--ttl` flag, [again](a.md)\n## Steps\n## Steps\n```sh\n# comment\n```\n"
	for _, s := range []snippet{
		{"files", "docs/a.md", "[b](b.md) [up](../README.md) [directory](../docs/)", 0},
		{"anchors", "docs/a.md", "# Top\n[a](#top) [b](b.md#the---ttl-flag-again) [b](b.md#steps-1)", 0},
		{"external", "docs/a.md", "[c](https://example.com/c.md#c)", 0},
		{"code", "docs/a.md", "`f[T](x)`\n```go\nf[T](x)\n```", 0},
		{"missing files", "docs/a.md", "[`c`](c.md) ![d](d.svg \"title\")\n[e]: e.md", 3},
		{"missing anchors", "docs/a.md", "[a](#top) [b](b.md#steps-2) [b](b.md#comment)", 3},
		{"wrapped text", "docs/a.md", "[two\nlines](c.md)", 1},
		{"outside the module", "docs/a.md", "[up](../../README.md)", 1},
	} {
		tree := fstest.MapFS{"README.md": {}, "docs/b.md": {Data: []byte(other)}, s.path: {Data: []byte(s.src)}}
		if got := brokenLinks(tree, s.path); len(got) != s.wrong {
			t.Errorf("%s: got %d messages, want %d: %q", s.name, len(got), s.wrong, got)
		}
	}
}
