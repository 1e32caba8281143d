package sim

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"runtime/pprof"
	"strings"
	"testing"
	"time"
)

var memoryFlag = flag.Int("sim.memory", 0, "memory limit of a scenario in MiB; 0 takes it from tests/simkinds")

const (
	mebibyte        = 1 << 20
	memoryPollEvery = 100 * time.Millisecond
)

// limitMemory ends the process with an explanation if a scenario keeps more memory than its kind
// may. The kernel would end it without one. A scenario cannot be canceled, so failing only the test
// would not stop the growth.
//
// Call it outside the bubble, because it needs real time. Scenarios of one process run one after
// another, and those of other processes do not count.
func limitMemory(id scenarioID) (stop func()) {
	limit := id.kind.MemoryLimit()
	if *memoryFlag > 0 {
		limit = int64(*memoryFlag) * mebibyte
	}
	// With GOGC=400, the heap could grow fivefold before the next collection measures it.
	previous := debug.SetMemoryLimit(-1)
	debug.SetMemoryLimit(min(previous, limit+limit/4))

	check := func() {
		if live, exceeded := exceedsMemory(limit); exceeded {
			panic(fmt.Sprintf("%s keeps %d MiB, and its memory limit is %d MiB\n%s\nrepeat: %s",
				id.name, live/mebibyte, limit/mebibyte, saveHeapProfile(), id.repeat))
		}
	}
	done, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		ticks := time.Tick(memoryPollEvery)
		for {
			select {
			case <-ticks:
				check()
			case <-done:
				check() // the result must not depend on when the last tick came
				close(stopped)
				return
			}
		}
	}()
	return func() {
		close(done)
		<-stopped
		debug.SetMemoryLimit(previous)
	}
}

// exceedsMemory confirms an excess by collecting garbage, because the last measurement may be from an
// earlier scenario.
func exceedsMemory(limit int64) (live int64, exceeded bool) {
	live = liveMemory()
	if live > limit {
		runtime.GC()
		runtime.GC() // a sync.Pool keeps its contents through one collection
		live = liveMemory()
	}
	return live, live > limit
}

// liveMemory is the heap that the last collection found reachable, plus the goroutines' stacks. Unlike
// the resident size, it includes neither garbage nor the race detector's shadow memory. It also
// omits what Pebble allocates with cgo, which the Makefile enables only for race runs.
func liveMemory() int64 {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64() + samples[1].Value.Uint64())
}

// saveHeapProfile returns a line that says where the profile is, or why there is none.
func saveHeapProfile() string {
	path := filepath.Join(*keep, fmt.Sprintf("heap-%d.pprof", os.Getpid()))
	if err := writeHeapProfile(path); err != nil {
		return "no heap profile: " + err.Error()
	}
	return "heap profile: " + path
}

func writeHeapProfile(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(pprof.WriteHeapProfile(file), file.Close())
}

func TestOnlyReachableMemoryCounts(t *testing.T) {
	const size = 64 * mebibyte
	kept := make([]byte, size)
	runtime.GC()
	withSlice, exceeded := exceedsMemory(size)
	if !exceeded {
		t.Errorf("%d bytes are live beside a slice of %d", withSlice, size)
	}
	runtime.KeepAlive(kept)

	// The last measurement still includes the slice, which is now garbage.
	if live, exceeded := exceedsMemory(withSlice - size/2); exceeded {
		t.Errorf("%d bytes are live without the slice, and %d were with it", live, withSlice)
	}
}

func TestAScenarioBeyondItsMemoryLimitNamesItsSeed(t *testing.T) {
	dir := t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0], "-sim.kind=random", "-sim.seed=7", "-sim.n=1", "-sim.memory=1", "-sim.dir="+dir)
	out, err := child.CombinedOutput()
	if err == nil {
		t.Fatalf("the scenario passed:\n%s", out)
	}
	for _, want := range []string{
		"TestRandomScenarios/seed=7 of kind random keeps ",
		"its memory limit is 1 MiB",
		"heap profile: " + dir,
		"repeat: make sim KIND=random N=1 SEED=7 REPEAT=20 ARGS+=-sim.memory=1",
	} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}
