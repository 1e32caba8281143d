package lint

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

const (
	architecturePage = "docs/internals/architecture.md"
	clientPage       = "client/README.md"
	clusterPage      = "cluster/README.md"
	nodePage         = "node/README.md"
	raftstorePage    = "raftstore/README.md"
)

// mapPages describe the tree. The first defines the layers, and the others list their packages.
var mapPages = []string{architecturePage, nodePage, raftstorePage, clientPage, clusterPage}

// layering is what mapPages say about the layers.
type layering struct {
	mayImport map[string][]string // by layer
	layers    map[string]string   // by package
}

func parseLayering(lines []string) layering {
	l := layering{mayImport: make(map[string][]string), layers: make(map[string]string)}
	section := ""
	for _, line := range lines {
		if m := heading.FindStringSubmatch(line); m != nil {
			section = m[1]
		}
		if !strings.HasPrefix(line, "| ") {
			continue
		}
		cells := strings.Split(strings.Trim(line, "|"), "|")
		first, last := strings.TrimSpace(cells[0]), strings.TrimSpace(cells[len(cells)-1])
		if section == "Layers" {
			l.mayImport[first] = strings.Split(last, ", ")
		} else if len(cells) == 3 && l.mayImport[strings.TrimSpace(cells[1])] != nil {
			for _, m := range codeSpan.FindAllStringSubmatch(first, -1) {
				l.layers[m[1]] = strings.TrimSpace(cells[1])
			}
		}
	}
	return l
}

// layerOf returns "" for a package without a layer. The children of node and raftstore inherit none.
func (l layering) layerOf(name string) string {
	area, _ := areaOf(l.layers, name)
	if area != name && !strings.Contains(area, "/") {
		return ""
	}
	return l.layers[area]
}

// orders lists the packages of two layers from the top down. A package may import only those of later
// entries, so the packages of one entry may not import each other.
var orders = map[string][]string{
	"Services": {
		"node/control", "node/status", "node/ports", "node/jobs/verification", "node/limits/quotas",
		"node/backup/standby", "node/backup/standby/lookout", "node/jobs/deletejob", "node/backup/seeding",
		"node/backup/cuts", "node/backup/restoresteps", "node/data/forward", "node/membership",
		"node/membership/migrate", "node/auth", "node/membership/replicas", "node/membership/maps",
	},
	"Store": {
		"raftstore/storetest", "raftstore", "raftstore/history/keeper",
		"raftstore/storage/truncation raftstore/storage/compaction",
		"raftstore/views/scans raftstore/views/cut raftstore/snapshot/sources",
		"raftstore/group/watchdog raftstore/views/verify",
		"raftstore/group/grouptest", "raftstore/group", "raftstore/group/writes", "raftstore/group/reads",
		"raftstore/group/role", "raftstore/group/applied", "raftstore/group/load raftstore/group/logging",
		"raftstore/storage",
	},
}

// inOrder reports whether orders lets a package import another one of the same layer.
func (l layering) inOrder(importer, imported string) bool {
	importer, _ = areaOf(l.layers, importer)
	imported, _ = areaOf(l.layers, imported)
	order, ordered := orders[l.layers[importer]]
	if !ordered || importer == imported {
		return true
	}
	position := func(name string) int {
		return slices.IndexFunc(order, func(entry string) bool { return slices.Contains(strings.Fields(entry), name) })
	}
	return position(importer) >= 0 && position(importer) < position(imported)
}

func (l layering) check(p *pkg) (messages []string) {
	if !within(p.area(), "node") && !within(p.area(), "raftstore") {
		return nil
	}
	from := l.layerOf(p.area())
	if from == "" {
		return []string{fmt.Sprintf("%s is in no layer: give it a row in %s or %s", p.area(), nodePage, raftstorePage)}
	}
	for _, imported := range p.Imports {
		imported = strings.TrimPrefix(imported, module+"/")
		to := l.layerOf(imported)
		if to != "" && to != from && !slices.Contains(l.mayImport[from], to) {
			messages = append(messages, fmt.Sprintf("%s imports %s, but the layer %s may not import %s", p.area(), imported, from, to))
		}
		if from == to && !l.inOrder(p.area(), imported) {
			messages = append(messages, fmt.Sprintf("%s imports %s, which does not follow it in the order of the layer %s (internal/lint)", p.area(), imported, from))
		}
	}
	return messages
}

func TestImportsFollowTheDocumentedLayers(t *testing.T) {
	var lines []string
	for _, page := range mapPages {
		more, err := proseLines(os.DirFS("../.."), page)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, more...)
	}
	l := parseLayering(lines)
	for _, p := range allPackages(t) {
		for _, message := range l.check(p) {
			t.Errorf("%s#layers: %s", architecturePage, message)
		}
	}

	for _, wrong := range [][2]string{
		{"raftstore/group/cleanup", "raftstore"},
		{"raftstore/group/watchdog", "raftstore"},
		{"raftstore/group", "raftstore/views/verify"},
		{"raftstore/group/role", "raftstore/group/reads"},
		{"raftstore/views/scans", "raftstore/views/cut"},
		{"node/ports/resp/glob", "raftstore/storage/statedb"},
		{"node/auth", "node/backup/cuts"},
		{"node/unlisted", "shardmap"},
	} {
		p := &pkg{ImportPath: module + "/" + wrong[0], Imports: []string{module + "/" + wrong[1]}}
		if got := l.check(p); len(got) != 1 {
			t.Errorf("%s imports %s: got %q, want one message", wrong[0], wrong[1], got)
		}
	}
}
