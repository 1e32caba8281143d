package upgrade

import (
	"flag"
	"os"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	rounds     = flag.Int("upgrade.rounds", 0, "how many upgrades with killed nodes are run from each release; 0 is one without")
	from       = flag.String("upgrade.from", defaultRelease(), "the release to upgrade from, or all")
	seedWanted = flag.Uint64("upgrade.seed", 1, "what the rounds are drawn from")
)

// defaultRelease returns the latest release with a lower cluster version than today's. Only an upgrade
// from such a release has to be finished, and then shuts the release out.
func defaultRelease() (version string) {
	for _, r := range harness.Releases {
		if r.Level < shardmap.NewestLevel {
			version = r.Version
		}
	}
	return version
}

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
