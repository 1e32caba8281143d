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
	nodePage         = "node/README.md"
	raftstorePage    = "raftstore/README.md"
)

// mapPages describe the tree. The first defines the layers, and the others list their packages.
var mapPages = []string{architecturePage, nodePage, raftstorePage}

// layering is what mapPages say about the layers.
type layering struct {
	mayImport map[string][]string // by layer
	layers    map[string]string   // by package
	rows      map[string]int      // the line of each package
}

func parseLayering(lines []string) layering {
	l := layering{mayImport: make(map[string][]string), layers: make(map[string]string), rows: make(map[string]int)}
	section := ""
	for row, line := range lines {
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
		} else if l.mayImport[section] != nil {
			for _, m := range codeSpan.FindAllStringSubmatch(first, -1) {
				l.layers[m[1]], l.rows[m[1]] = section, row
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

// orderedLayer is the layer whose packages may import only those in later rows.
const orderedLayer = "Store"

// precedes reports whether a package has an earlier row than another, or both belong to one entry.
func (l layering) precedes(a, b string) bool {
	a, _ = areaOf(l.rows, a)
	b, _ = areaOf(l.rows, b)
	return a == b || l.rows[a] < l.rows[b]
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
		if from == orderedLayer && to == orderedLayer && !l.precedes(p.area(), imported) {
			messages = append(messages, fmt.Sprintf("%s imports %s, which is not in a later row of the layer %s", p.area(), imported, from))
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
		{"node/unlisted", "shardmap"},
	} {
		p := &pkg{ImportPath: module + "/" + wrong[0], Imports: []string{module + "/" + wrong[1]}}
		if got := l.check(p); len(got) != 1 {
			t.Errorf("%s imports %s: got %q, want one message", wrong[0], wrong[1], got)
		}
	}
}
