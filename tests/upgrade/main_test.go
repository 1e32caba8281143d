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
	rounds     = flag.Int("upgrade.rounds", 0, "how many upgrades with killed nodes are run; 0 is one without")
	seedWanted = flag.Uint64("upgrade.seed", 1, "what the rounds are drawn from")
)

// home has today's binaries, and below older those of the release.
var home string

func older() string { return filepath.Join(home, "older", "kvnode") }
func today() string { return filepath.Join(home, "kvnode") }

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) (code int) {
	if err := exec.Command("git", "cat-file", "-e", harness.FirstRelease+"^{commit}").Run(); err != nil {
		fmt.Printf("skipped: the history has no commit %s (%v); git fetch --unshallow brings it\n", harness.FirstRelease, err)
		return 0
	}
	var err error
	if home, err = os.MkdirTemp("", "ringfort-upgrade-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(home)
	err = harness.Build(home, "", "cmd/kvnode", "cmd/kvctl")
	if err == nil {
		err = harness.BuildFirstRelease(filepath.Dir(older()))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}
