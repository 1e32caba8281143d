package released

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/version"
	"github.com/ringfort/ringfort/shardmap"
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

// This test and the next two fail when a release is recorded, until the code for its predecessor is gone.
func TestNodesServeFromTheClusterVersionOfTheLastRelease(t *testing.T) {
	if last := harness.LastRelease(); shardmap.OldestLevel != last.Level {
		t.Errorf("shardmap.OldestLevel is %d, but %s has cluster version %d: see Recording a release in CONTRIBUTING.md",
			shardmap.OldestLevel, last.Version, last.Level)
	}
}

func TestNoFeatureHasAGateThatIsAlwaysOpen(t *testing.T) {
	for level := range shardmap.OldestLevel + 1 {
		for _, f := range feature.AddedAt(level) {
			t.Errorf("every cluster has cluster version %d: delete the row %q of internal/feature, with its gates", level, f.Name)
		}
	}
}

func TestTheWayForwardLeadsThroughTheLastRelease(t *testing.T) {
	if last := harness.LastRelease().Version; !strings.Contains(feature.WaysForward, last) {
		t.Errorf("feature.WaysForward does not name %s: %s", last, feature.WaysForward)
	}
}
