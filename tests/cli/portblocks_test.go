package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

// Scripts run beside each other and beside other packages. If one of them takes the port of a
// stopped node, that node restarts at another address than its script expects. A cluster's gossip
// ports are 100 below its first port, so the even hundreds are left to gossip.
func TestEachScriptHasPortsOfItsOwn(t *testing.T) {
	const lowest, highest = 28300, 29999
	scripts, err := filepath.Glob("testdata/script/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	owners := make(map[int]string) // by block of ten ports
	for _, script := range scripts {
		text, err := os.ReadFile(script)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(`--first-port (\d+)`).FindAllSubmatch(text, -1) {
			port, _ := strconv.Atoi(string(match[1])) // the pattern admits only digits
			if port < lowest || port > highest || port/100%2 == 0 {
				t.Errorf("%s: port %d is not in an odd hundred from %d to %d", script, port, lowest, highest)
			}
			if owner, taken := owners[port/10]; taken && owner != script {
				t.Errorf("%s: port %d is in a block of ten that %s uses", script, port, owner)
			}
			owners[port/10] = script
		}
	}
}
