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
	from       = flag.String("upgrade.from", harness.Releases[len(harness.Releases)-1].Commit, "the release to upgrade from, or all")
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
		fmt.Fprintf(os.Stderr, "cannot build release %s, because the Git history does not contain it (%v); run git fetch --unshallow\n", oldest, err)
		return 1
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
