package upgrade

import (
	"flag"
	"os"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

var (
	rounds     = flag.Int("upgrade.rounds", 0, "how many upgrades with killed nodes are run; 0 is one without")
	seedWanted = flag.Uint64("upgrade.seed", 1, "what the rounds are drawn from")
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
