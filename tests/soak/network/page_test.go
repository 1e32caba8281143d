//go:build linux

package network

import (
	"regexp"
	"strings"
	"testing"
)

const zonesPage = "../../../docs/operate/zones.md"

// pageSubnet begins every address on the page.
const pageSubnet = "10.0.0."

// page is the procedure in docs/operate/zones.md.
type page struct {
	steps    map[string]string // shell commands, by the name in the comment before their block
	machines []machine
}

// machine is a row of the page's tables of machines.
type machine struct {
	variables  string // the shell command in the row
	name, zone string
	address    string // as on the page
}

var (
	shellBlock = regexp.MustCompile("(?s)(?:<!-- step: ([a-z-]+) -->\n)? *```sh\n(.*?) *```")
	machineRow = regexp.MustCompile("`(NAME=(\\w+) IP=([0-9.]+) ZONE=(\\w+))`")
)

func readPage(t *testing.T) page {
	text := readFile(t, zonesPage)
	p := page{steps: map[string]string{}}
	for _, block := range shellBlock.FindAllStringSubmatch(text, -1) {
		name, commands := block[1], block[2]
		if name == "" || p.steps[name] != "" {
			t.Fatalf("%s: put <!-- step: NAME --> with a new name before this block, and let a test run it:\n%s", zonesPage, commands)
		}
		p.steps[name] = commands
	}
	for _, row := range machineRow.FindAllStringSubmatch(text, -1) {
		p.machines = append(p.machines, machine{variables: row[1], name: row[2], address: row[3], zone: row[4]})
	}
	return p
}

// This test needs no root, so it reports an edit that breaks the page's form before the suite runs.
func TestThePageHasNamedStepsAndTwoMachinesInEachZone(t *testing.T) {
	p := readPage(t)
	if !strings.Contains(p.steps["configure"], "zone: $ZONE") {
		t.Errorf("the step configure sets no zone:\n%s", p.steps["configure"])
	}
	var zones []string
	for _, m := range p.machines {
		zones = append(zones, m.zone)
	}
	if got := strings.Join(zones, " "); got != "az1 az2 az3 az1 az2 az3" {
		t.Errorf("the machines are in the zones %q, want az1 az2 az3 az1 az2 az3", got)
	}
}
