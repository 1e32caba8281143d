package feature

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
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

// Many constants have the same value, so only the source shows which one a row uses.
func TestEveryLevelConstantHasARow(t *testing.T) {
	declaration := regexp.MustCompile(`(?m)^(?:const |\t)([A-Z]\w*Level) +=`)
	files, err := filepath.Glob("../../shardmap/*.go")
	if err != nil {
		t.Fatal(err)
	}
	table, checked := read(t, "table.go"), 0
	for _, file := range files {
		for _, match := range declaration.FindAllStringSubmatch(read(t, file), -1) {
			name := match[1]
			if name == "FirstLevel" || name == "OldestLevel" || name == "NewestLevel" {
				continue
			}
			checked++
			if !strings.Contains(table, "row(shardmap."+name+",") {
				t.Errorf("shardmap.%s has no row in table.go", name)
			}
		}
	}
	if checked == 0 {
		t.Error("found no constants in shardmap")
	}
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
