package power

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

var (
	cutsWanted   = flag.Int("power.cuts", 0, "how often all nodes lose power; needs root")
	seedWanted   = flag.Uint64("power.seed", 0, "what load and cuts are drawn from; 0 draws it")
	mutantWanted = flag.String("power.mutant", "", "break the nodes in this way (see mutants), and pass only if it is noticed")
)

// roleVariable tells the test binary that it is in a mount namespace of its own.
const roleVariable = "RINGFORT_POWER_TEST_INSIDE"

// home is where images and logs are.
var home string

func TestMain(m *testing.M) {
	flag.Parse()
	switch {
	case *killOnly && *cutsWanted == 0:
		os.Exit(prepare(m))
	case *cutsWanted == 0 && *resumeMiB == 0 || os.Geteuid() != 0: // the test says so
		os.Exit(m.Run())
	case os.Getenv(roleVariable) != "":
		os.Exit(prepare(m))
	}
	os.Exit(harness.RunInside(roleVariable, "1"))
}

func prepare(m *testing.M) int {
	var err error
	if home, err = os.MkdirTemp("", "ringfort-power-"); err == nil && *mutantWanted != "" {
		harness.Overlay, err = overlay(*mutantWanted)
	}
	code := 1
	if err == nil {
		code = harness.Main(m)
	} else {
		fmt.Fprintln(os.Stderr, err)
	}
	if code != 0 {
		fmt.Fprintln(os.Stderr, "images and logs are kept in", home)
	} else if err := os.RemoveAll(home); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// mutant is one line of the product, and what it is broken to.
type mutant struct{ file, line, broken string }

// mutants must each be noticed by this test.
var mutants = map[string]mutant{
	// Nothing in the log is synced before it is acknowledged.
	"nosync": {"raftstore/storage/logstore/writer.go", "\t\tif err := d.segments.Sync(); err != nil {\n", "\t\tif err := error(nil); err != nil {\n"},
	// The history files are not synced before the state is flushed.
	"nosync-history": {"raftstore/history/writer.go", "\treturn w.out.SyncData()\n", "\treturn nil\n"},
	// One in eight writes of the log is not; the next one's sync makes it good.
	"nosync8": {"raftstore/storage/logstore/writer.go", "\t\tif err := d.segments.Sync(); err != nil {\n",
		"\t\tif d.syncs.Load()%8 == 7 {\n\t\t} else if err := d.segments.Sync(); err != nil {\n"},
}

// overlay is a file for go build that has it read a broken copy of one source file.
func overlay(name string) (string, error) {
	m, ok := mutants[name]
	if !ok {
		return "", fmt.Errorf("no mutant %q", name)
	}
	file, err := filepath.Abs(filepath.Join("..", "..", filepath.FromSlash(m.file)))
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	if bytes.Count(source, []byte(m.line)) != 1 {
		return "", fmt.Errorf("mutant %s: %s has not once %q", name, file, m.line)
	}
	copied := filepath.Join(home, "mutant.go")
	replacements, err := json.Marshal(map[string]map[string]string{"Replace": {file: copied}})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(home, "overlay.json")
	return overlay, errors.Join(
		os.WriteFile(copied, bytes.Replace(source, []byte(m.line), []byte(m.broken), 1), 0o600),
		os.WriteFile(overlay, replacements, 0o600))
}

// Each mutant still finds its line.
func TestMutantsFit(t *testing.T) {
	for name, m := range mutants {
		source, err := os.ReadFile(filepath.Join("..", "..", filepath.FromSlash(m.file)))
		if err != nil {
			t.Fatal(err)
		}
		if lines := slices.Collect(bytes.Lines(source)); !slices.ContainsFunc(lines, func(l []byte) bool { return string(l) == m.line }) {
			t.Errorf("%s: no line %q in %s", name, m.line, m.file)
		}
	}
}

// newSeed is the run's.
func newSeed() uint64 {
	if *seedWanted != 0 {
		return *seedWanted
	}
	return rand.Uint64()>>1 | 1
}

// random is a source of its own for each part of a run.
func random(seed, part uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, part)) }

// between draws a time.
func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)))
}
