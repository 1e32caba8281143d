package lint

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var citation = regexp.MustCompile(`\bdocs/[a-z0-9/-]+\.md(?:#[\w-]+)?`)

// forwards reports whether a page only points to its new location.
func forwards(tree fs.FS, page string) bool {
	text, err := fs.ReadFile(tree, page)
	return err == nil && strings.Contains(string(text), "\nThis page has moved to ")
}

// Installed alerts, error messages and help texts cannot be changed, so their links must stay.
func TestReleasedLinksResolve(t *testing.T) {
	links, err := os.ReadFile("testdata/released-links.txt")
	if err != nil {
		t.Fatal(err)
	}
	for link := range strings.FieldsSeq(string(links)) {
		if err := resolveLink(os.DirFS("../.."), "README.md", link); err != nil {
			t.Errorf("a release links to %s: %v; keep the heading or leave a forwarding page", link, err)
		}
	}
}

func TestSourceLinksResolve(t *testing.T) {
	tree := os.DirFS("../..")
	extensions := []string{".go", ".proto", ".yaml", ".json", ".service", ".sh", ".txt", ".js", ".html"}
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
				if err := resolveCurrentLink(tree, "README.md", link); err != nil {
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
