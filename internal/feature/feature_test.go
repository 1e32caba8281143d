package feature

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

var update = flag.Bool("update", false, "rewrite the list of features in docs/reference/versions.md")

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestAFeatureIsRefusedOnlyBelowItsVersion(t *testing.T) {
	for _, f := range all {
		if f.Level <= shardmap.OldestLevel || f.Level > shardmap.NewestLevel {
			t.Errorf("%s: no upgrade leads to cluster version %d", f.Name, f.Level)
		}
		if err := f.Require(f.Level - 1); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("%s below its version: got %v, want a conflict", f.Name, err)
		}
		if err := f.Require(f.Level); err != nil {
			t.Errorf("%s at its version: %v", f.Name, err)
		}
	}
}

func TestTheManualListsAllFeatures(t *testing.T) {
	const (
		page   = "../../docs/reference/versions.md"
		header = "| Version | Enables |\n|---|---|"
	)
	var rows strings.Builder
	for _, f := range all {
		fmt.Fprintf(&rows, "\n| %d | [%s](../%s) |", f.Level, f.Name, f.page)
	}
	before, rest, found := strings.Cut(read(t, page), header)
	listed, after, _ := strings.Cut(rest, "\n\n")
	switch {
	case !found:
		t.Errorf("%s has no table of features", page)
	case *update:
		if err := os.WriteFile(page, []byte(before+header+rows.String()+"\n\n"+after), 0o644); err != nil {
			t.Fatal(err)
		}
	case listed != rows.String():
		t.Errorf("%s is out of date; run: go test ./internal/feature -update", page)
	}
}
