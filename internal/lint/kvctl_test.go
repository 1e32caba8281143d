package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const kvctlInternal = module + "/cmd/kvctl/internal/"

// kvctlLayers ranks the folders of kvctl. A package imports nothing of a higher rank. Folders that
// are not listed have rank 0.
var kvctlLayers = map[string]int{"cmdenv": 1, "cmdtest": 2, "shared": 2, "command": 3, "cli": 4}

// kvctlPlace returns the rank of a package of kvctl, and its command group if it belongs to one.
func kvctlPlace(importPath string) (rank int, group string) {
	folder, rest, _ := strings.Cut(strings.TrimPrefix(importPath, kvctlInternal), "/")
	if folder == "command" {
		group, _, _ = strings.Cut(rest, "/")
	}
	return kvctlLayers[folder], group
}

func checkKvctlLayers(p *pkg) (messages []string) {
	if !strings.HasPrefix(p.ImportPath, kvctlInternal) {
		return nil
	}
	ownRank, ownGroup := kvctlPlace(p.ImportPath)
	for _, imported := range slices.Concat(p.Imports, p.TestImports, p.XTestImports) {
		name, ours := strings.CutPrefix(imported, kvctlInternal)
		switch rank, group := kvctlPlace(imported); {
		case !ours:
		case rank > ownRank:
			messages = append(messages, fmt.Sprintf("%s imports %s, which is in a higher layer: take what it needs as an argument", p.area(), name))
		case rank == ownRank && group != ownGroup:
			messages = append(messages, fmt.Sprintf("%s imports %s: move what two command groups need to cmd/kvctl/internal/shared", p.area(), name))
		}
	}
	return messages
}

func TestKvctlImportsFollowItsLayers(t *testing.T) {
	groups := 0
	for _, p := range allPackages(t) {
		for _, message := range checkKvctlLayers(p) {
			t.Error(message)
		}
		if _, group := kvctlPlace(p.ImportPath); group != "" {
			groups++
		}
	}
	if groups == 0 {
		t.Error("found no command group: the lint would pass on anything")
	}

	for _, tc := range []struct {
		from, to string
		wrong    int
	}{
		{"cli", "command/node", 0},
		{"command/node", "command/node/probe", 0},
		{"command/node", "shared/clusterops", 0},
		{"shared/restore", "shared/backups", 0},
		{"command/node", "command/cluster", 1},
		{"command/node", "cli", 1},
		{"shared/restore", "command/backup", 1},
		{"cmdenv", "shared/clusterops", 1},
		{"output", "cmdenv", 1},
	} {
		from, to := kvctlInternal+tc.from, []string{kvctlInternal + tc.to}
		for _, p := range []*pkg{{ImportPath: from, Imports: to}, {ImportPath: from, TestImports: to}} {
			if got := checkKvctlLayers(p); len(got) != tc.wrong {
				t.Errorf("%s imports %s: got %q, want %d messages", tc.from, tc.to, got, tc.wrong)
			}
		}
	}
}
