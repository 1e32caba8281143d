package upgrade

import (
	"flag"
	"os"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

var (
	rounds     = flag.Int("upgrade.rounds", 0, "how many upgrades with killed nodes are run from each release; 0 is one without")
	from       = flag.String("upgrade.from", harness.Releases[len(harness.Releases)-1].Version, "the release to upgrade from, or all")
	seedWanted = flag.Uint64("upgrade.seed", 1, "what the rounds are drawn from")
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
