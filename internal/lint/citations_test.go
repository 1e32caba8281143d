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
