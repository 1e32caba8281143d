package sim

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/simkinds"
)

var (
	onlyKind     = flag.String("sim.kind", "", "run only this kind of scenario, and print a summary; see tests/simkinds")
	scenarios    = flag.Int("sim.n", 0, "seeds of each kind; 0 takes the number from tests/simkinds")
	firstSeed    = flag.Uint64("sim.seed", 1, "seed of the first scenario; the others follow")
	repeat       = flag.Int("sim.repeat", 1, "runs of each seed: a seed fixes the plan, not the schedule")
	wanted       = flag.String("sim.workload", "", "a workload that every random scenario has, in place of one that its seed drew")
	onlyFeatures = flag.String("sim.features", "", "the features of every random scenario, separated by commas, or none; see features.go")
	withLeases   = flag.Bool("sim.leases", false, "give every plan leader leases and a client with cache leases")
	keep         = flag.String("sim.dir", filepath.Join(os.TempDir(), "ringfort-sim"), "where histories and logs of failures go")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if err := selectKind(*onlyKind); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	os.Exit(m.Run())
}

func selectKind(name string) error {
	if name == "" {
		return nil
	}
	kind, err := simkinds.Named(name)
	if err != nil {
		return err
	}
	return flag.Set("test.run", kind.Pattern())
}

// eachSeed runs a scenario in virtual time for each seed of the test's kind, and returns the number
// of seeds. It fails a test that has no kind, because the soak would never give it new seeds.
func eachSeed(t *testing.T, scenario func(t *testing.T, seed uint64)) int {
	test, _, _ := strings.Cut(t.Name(), "/")
	kind, err := simkinds.OfTest(test)
	if err != nil {
		t.Fatal(err)
	}
	first, n := seedsOf(t, kind)
	if n == 0 {
		t.Skipf("a later tier runs this kind, and so does make sim KIND=%s", kind.Name)
	}
	failed := 0
	for i := range uint64(n) {
		seed := first + i
		for range *repeat {
			passed := t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
				id := scenarioID{kind: kind, name: t.Name() + " of kind " + kind.Name, repeat: repeatCommand(kind, seed)}
				runScenario(t, id, func(t *testing.T) { scenario(t, seed) })
			})
			if !passed {
				failed++
				t.Log("repeat:", repeatCommand(kind, seed))
			}
		}
	}
	summarize(t, "%s: %d scenarios, seeds %d to %d, %d failed", kind.Name, n**repeat, first, first+uint64(n)-1, failed)
	return n
}

func seedsOf(t *testing.T, kind simkinds.Kind) (first uint64, n int) {
	if *scenarios > 0 {
		return *firstSeed, *scenarios
	}
	cheap := max(kind.Cheap, *firstSeed)
	if raceDetector { // it makes a scenario about ten times slower
		return cheap, 1
	}
	return testtier.Pick(t, cheap, cheap, *firstSeed), testtier.Pick(t, kind.Quick, kind.Gate, kind.Full)
}

func repeatCommand(kind simkinds.Kind, seed uint64) string {
	command := fmt.Sprintf("make sim KIND=%s N=1 SEED=%d REPEAT=20", kind.Name, seed)
	if *withLeases {
		command += " ARGS+=-sim.leases"
	}
	if *onlyFeatures != "" {
		command += " ARGS+=-sim.features=" + *onlyFeatures
	}
	if *wanted != "" {
		command += " ARGS+=-sim.workload=" + *wanted
	}
	if *memoryFlag > 0 {
		command += fmt.Sprint(" ARGS+=-sim.memory=", *memoryFlag)
	}
	return command
}

// summarize reports what a kind's scenarios covered. make sim shows it even if the test passes.
func summarize(t *testing.T, format string, args ...any) {
	t.Helper()
	if *onlyKind == "" {
		t.Logf(format, args...)
		return
	}
	fmt.Printf(format+"\n", args...)
}
