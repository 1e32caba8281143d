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

const (
	upgradePage  = "docs/operate/upgrade.md"
	versionsPage = "docs/reference/versions.md"
)

var (
	releaseRow     = regexp.MustCompile(`(?m)^\| (\d+\.\d+\.\d+) \|`)
	dottedNumber   = regexp.MustCompile(`\d+(?:\.\d+)+`)
	clusterVersion = regexp.MustCompile(`(?i)\bcluster\s+versions?\s+\d+`)
)

// namedVersions returns the given releases and the cluster versions that a text names.
func namedVersions(text string, releases []string) []string {
	text = inlineLink.ReplaceAllString(text, "$1")
	names := clusterVersion.FindAllString(text, -1)
	for _, number := range dottedNumber.FindAllString(text, -1) {
		if slices.Contains(releases, number) {
			names = append(names, number)
		}
	}
	return names
}

// The guides describe the current product. Design notes and generated pages are exempt.
func TestOnlyTheUpgradePageNamesOldReleases(t *testing.T) {
	tree := os.DirFS("../..")
	table, err := fs.ReadFile(tree, upgradePage)
	var releases []string
	for _, row := range releaseRow.FindAllSubmatch(table, -1) {
		releases = append(releases, string(row[1]))
	}
	if len(releases) == 0 {
		t.Fatalf("found no releases in %s: %v", upgradePage, err)
	}
	for _, page := range manualPages(t, tree) {
		lines, err := proseLines(tree, page)
		if err != nil {
			t.Fatal(err)
		}
		text := strings.Join(lines, "\n")
		historical := page == upgradePage || page == versionsPage || page == "CHANGELOG.md" || path.Dir(page) == "docs/design"
		if historical || strings.Contains(text, "<!-- Generated") {
			continue
		}
		if names := namedVersions(text, releases); len(names) > 0 {
			t.Errorf("%s names %q: move that to %s or %s", page, names, upgradePage, versionsPage)
		}
	}

	got := namedVersions("[Cluster\nversion](a.md) 4 on 10.0.1.0 and Redis 7.0.1 needs 0.1.0.", releases)
	if want := []string{"Cluster\nversion 4", "0.1.0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
