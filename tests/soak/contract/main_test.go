package contract

import (
	"flag"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	addsWanted   = flag.Int("contract.adds", 2_000, "how often counters are incremented in all")
	eventsWanted = flag.Int("contract.events", 20_000, "how many events the watches that keep up see in all")
	seedWanted   = flag.Uint64("contract.seed", 0, "what load and faults are drawn from; 0 draws it")
)

const (
	// firstPort keeps the nodes away from those of other tests and of users.
	firstPort = 26101
	// shards is few, so that each is busy.
	shards = 4
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// newCluster starts three nodes, which end with the test.
func newCluster(t *testing.T) *harness.Cluster {
	t.Helper()
	return harness.New(t, t.TempDir(), local.Config{Nodes: 3, Shards: shards, FirstPort: firstPort})
}

// newSeed is the run's.
func newSeed(t *testing.T) uint64 {
	seed := *seedWanted
	if seed == 0 {
		seed = rand.Uint64()>>1 | 1
	}
	t.Logf("seed %d", seed)
	return seed
}

// random is a source of its own for each part of a run.
func random(seed, part uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, part)) }

// between draws a time.
func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)))
}
