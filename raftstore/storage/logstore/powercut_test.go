package logstore

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

var powerCutSeed = flag.Uint64("powercut.seed", 1, "the first seed of the power cuts")

const segmentsDir = testDir + "/" + segmentsName

// TestLS4_PowerCutsLoseNothingThatWasAcknowledged cuts the power before writes, syncs, renames and
// deletions of a database with tiny segments. Each seed begins with the conversion of an old log,
// and continues on one of the disks that a cut has left, so that starts are interrupted too.
func TestLS4_PowerCutsLoseNothingThatWasAcknowledged(t *testing.T) {
	wanted := testtier.Pick(t, 600, 1500, 10_000)
	cuts, steps := 0, make(map[string]int)
	for seed := *powerCutSeed; cuts < wanted && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			from := oldRandomLogs(t, rng)
			for range 3 {
				taken := runWithCuts(t, rng, from)
				for _, cut := range taken {
					d := openRecovered(t, crashed(cut.fs))
					_, err := cut.check(d)
					if err = errors.Join(err, d.Close()); err != nil {
						t.Fatalf("seed %d, cut before %s: %v", seed, cut.step, err)
					}
					steps[cut.step]++
				}
				cuts += len(taken)
				from = taken[len(taken)/2+rng.IntN((len(taken)+1)/2)]
			}
		})
	}
	t.Logf("%d power cuts: %v", cuts, steps)
	for _, step := range []string{"append", "sync", "checkpoint", "reuse", "naming", "deletion", "start", "conversion", "mark"} {
		if steps[step] == 0 && !t.Failed() {
			t.Errorf("no cut came before a step of the kind %q", step)
		}
	}
}

// powerCut is a disk after a cut, with the states in which each group may be.
type powerCut struct {
	fs      *vfs.MemFS
	step    string
	allowed [3][]model
}

func (c powerCut) check(d *DB) (found [3]model, err error) {
	for group, allowed := range c.allowed {
		if found[group], err = readModel(d.Group(uint64(group))); err != nil {
			return found, err
		}
		if allowed != nil && !slices.ContainsFunc(allowed, found[group].equal) {
			return found, fmt.Errorf("group %d came back as %s, want one of %s", group, found[group], allowed)
		}
	}
	return found, nil
}

func openRecovered(t *testing.T, fs vfs.FS) *DB {
	t.Helper()
	o := options(t, fs)
	o.SegmentBytes, o.LogCacheBytes = 6<<10, -1
	return mustOpen(t, o)
}

// cutter takes power cuts of a running database.
type cutter struct {
	t  *testing.T
	fs *vfs.MemFS

	mu      sync.Mutex
	rng     *rand.Rand
	allowed [3][]model
	started bool
	cuts    []powerCut
}

// runWithCuts opens a disk, makes random calls, and returns at least one cut.
func runWithCuts(t *testing.T, rng *rand.Rand, from powerCut) []powerCut {
	c := &cutter{t: t, fs: from.fs, rng: rand.New(rand.NewPCG(rng.Uint64(), 2)), allowed: from.allowed}
	d := openRecovered(t, errorfs.Wrap(from.fs, errorfs.InjectorFunc(c.before)))
	states, err := from.check(d)
	must(t, err)
	c.change(func() {
		c.started = true
		for group, state := range states {
			c.allowed[group] = []model{state}
		}
	})
	for range 80 {
		group := rng.IntN(len(states))
		next, call, synced := states[group].apply(randomStep(rng))
		c.change(func() { c.allowed[group] = append(slices.Clip(c.allowed[group]), next) })
		must(t, call(d.Group(uint64(group))))
		states[group] = next
		if synced {
			c.change(func() { c.allowed[group] = []model{next} })
		}
	}
	mustClose(t, d)
	c.take("stop")
	return c.cuts
}

// oldRandomLogs returns the disk of an earlier release after some random calls.
func oldRandomLogs(t *testing.T, rng *rand.Rand) powerCut {
	old := powerCut{fs: vfs.NewCrashableMem()}
	d := openRecovered(t, old.fs)
	states, err := old.check(d)
	must(t, err)
	for range rng.IntN(40) {
		group := rng.IntN(len(states))
		next, call, _ := states[group].apply(randomStep(rng))
		must(t, call(d.Group(uint64(group))))
		states[group] = next
	}
	for group, state := range states {
		old.allowed[group] = []model{state}
	}
	old.fs = asOldRelease(t, d, false)
	return old
}

func randomStep(rng *rand.Rand) step {
	kinds := []string{"end", "term", "vote", "pause", "mark", "finish", "finish", "drop", "retire", "quarantine", "sweep"}
	kinds = append(kinds, slices.Repeat([]string{"append", "append", "append", "truncate"}, 10)...)
	return step{
		kind: kinds[rng.IntN(len(kinds))], at: rng.IntN(1000), n: 1 + rng.IntN(3),
		size: []int{0, 300, 1500}[rng.IntN(3)], retract: rng.IntN(10) == 0,
	}
}

func (c *cutter) change(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

func (c *cutter) before(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	step, oneIn := c.classify(op)
	if c.rng.IntN(oneIn) == 0 {
		c.take(step)
	}
	return nil
}

// classify names the step that an operation belongs to. Rare steps are cut more often.
func (c *cutter) classify(op errorfs.Op) (step string, oneIn int) {
	exists := func(path string) bool {
		_, err := c.fs.Stat(path)
		return err == nil
	}
	unnamed := exists(segmentsDir + "/next.log")
	switch {
	case exists(segmentsDir) && exists(testDir+"/"+databaseName):
		return "conversion", 6
	case strings.Contains(op.Path, highWaterName):
		return "mark", 30
	case !strings.HasPrefix(op.Path, segmentsDir):
		return "other", 60
	case !c.started:
		return "start", 3
	case op.Kind == errorfs.OpRename && !unnamed:
		return "reuse", 2
	case op.Kind == errorfs.OpRename || op.Path == segmentsDir:
		return "naming", 6
	case op.Kind == errorfs.OpRemove:
		return "deletion", 3
	case unnamed:
		return "checkpoint", 6
	case op.Kind == errorfs.OpFileSyncData:
		return "sync", 6
	}
	return "append", 12
}

func (c *cutter) take(step string) {
	synced := crashed(c.fs)
	written := c.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: c.rng})
	left := c.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * c.rng.IntN(3), RNG: c.rng})
	names, _ := left.List(segmentsDir) // it does not exist before the conversion
	for _, name := range names {
		path := segmentsDir + "/" + name
		_, notSynced := synced.Stat(path)
		_, deleted := c.fs.Stat(path)
		switch {
		case deleted != nil && c.rng.IntN(2) == 0: // MemFS alone keeps no deletion that was not synced
			must(c.t, left.Remove(path))
		case deleted == nil && notSynced == nil && c.rng.IntN(4) > 0:
			writeFile(c.t, left, path, tear(c.rng, readFile(c.t, synced, path), readFile(c.t, written, path)))
		}
	}
	if len(names) > 0 {
		must(c.t, durable.SyncDir(left, segmentsDir))
	}
	c.cuts = append(c.cuts, powerCut{fs: left, step: step, allowed: c.allowed})
}

// tear returns a file of which each sector has its synced contents, its written ones, or a part of each.
func tear(rng *rand.Rand, synced, written []byte) []byte {
	const sector = 512
	torn := make([]byte, len(synced)+rng.IntN(max(len(written)-len(synced), 0)+1))
	if rng.IntN(2) == 0 {
		torn = make([]byte, max(len(synced), len(written)))
	}
	copy(torn, synced)
	for at := 0; at < min(len(torn), len(written)); at += sector {
		kept := []int{0, rng.IntN(sector), sector, sector}[rng.IntN(4)]
		copy(torn[at:], written[at:min(at+kept, len(written))])
	}
	return torn
}
