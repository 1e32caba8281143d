package upgrade

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

var (
	rounds     = flag.Int("upgrade.rounds", 0, "how many upgrades with killed nodes are run from each release; 0 is one without")
	seedWanted = flag.Uint64("upgrade.seed", 1, "what the rounds are drawn from")
)

// home has today's binaries.
var home string

func today() string { return filepath.Join(home, "kvnode") }

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) (code int) {
	oldest := harness.Releases[0].Commit
	if err := exec.Command("git", "cat-file", "-e", oldest+"^{commit}").Run(); err != nil {
		fmt.Printf("skipped: the history has no commit %s (%v); git fetch --unshallow brings it\n", oldest, err)
		return 0
	}
	var err error
	if home, err = os.MkdirTemp("", "ringfort-upgrade-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(home)
	if err := harness.Build(home, "", "cmd/kvnode", "cmd/kvctl"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}
