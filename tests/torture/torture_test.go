package torture

import (
	"flag"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/harness"
)

// firstPort keeps the nodes away from those of other tests and of users.
const firstPort = 26901

var (
	overlay = flag.String("torture.overlay", "", "overlay file that kvnode is built with, for mutants")
	seed    = flag.Uint64("torture.seed", 1, "seed of the run of real processes")
	length  = flag.Duration("torture.duration", 12*time.Second, "how long faults strike in the run of real processes")
)

func TestMain(m *testing.M) {
	flag.Parse()
	harness.Overlay = *overlay
	os.Exit(harness.Main(m))
}

// A short run of real processes is clean, and had faults, load and checkers.
func TestRealProcessesKeepTheirPromises(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	rep, err := Run(t.Context(), Options{
		Nodes: 5, Shards: 4, Duration: *length, Seed: *seed, Dir: t.TempDir(), Binary: harness.Program(t, "kvnode"), FirstPort: firstPort, Note: func(s string) { t.Log(s) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d operations, %d not applied, %d unknown; faults %v; longest outages %v", rep.Done, rep.Failed, rep.Unknown, rep.Faults, rep.Worst)
	if rep.Verdict != Clean {
		var all []string
		for i := range rep.Violations {
			all = append(all, rep.Violations[i].String())
		}
		t.Fatalf("%s\n%s", rep.Verdict, strings.Join(append(append(all, rep.Wrong...), rep.Trouble...), "\n"))
	}
	if kinds := fault.Kinds(rep.Faults); len(kinds) < 3 || rep.Done < 100 {
		t.Errorf("a quiet run proves nothing: %d operations, faults %v", rep.Done, kinds)
	}
	for _, w := range rep.Workloads {
		if w.Ops == 0 {
			t.Errorf("%s did nothing", w.Name)
		}
	}
}
