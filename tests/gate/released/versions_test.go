package released

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/version"
	"github.com/ringfort/ringfort/tests/harness"
)

func TestVersionsAgreeEverywhere(t *testing.T) {
	var rows []string
	headings := []string{version.Next}
	for _, r := range harness.Releases {
		rows = append(rows, fmt.Sprintf("%s | `%s` | %d", r.Version, r.Commit, r.Level))
		headings = slices.Insert(headings, 1, r.Version)
	}
	for _, place := range []struct {
		file, line string
		want       []string
	}{
		{"docs/operate/upgrade.md", `\| (\d+\.\d+\.\d+ .*) \|`, rows},
		{"CHANGELOG.md", `## ([^,\s]+)`, headings},
		{"deploy/helm/Chart.yaml", `appVersion: (\S+)`, []string{version.Next}},
		{"Makefile", `VERSION +\?= (\S+)`, []string{version.Get().Version}},
	} {
		text, err := os.ReadFile("../../../" + place.file)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, match := range regexp.MustCompile("(?m)^"+place.line).FindAllSubmatch(text, -1) {
			got = append(got, string(match[1]))
		}
		if !slices.Equal(got, place.want) {
			t.Errorf("%s has %q, want %q", place.file, got, place.want)
		}
	}
}
