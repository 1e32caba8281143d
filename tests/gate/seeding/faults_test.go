package seeding

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	scenarios = flag.Uint64("seeding.n", 3, "the number of random scenarios")
	firstSeed = flag.Uint64("seeding.seed", 1, "the seed of the first")
)

func TestSD2_SeedingSurvivesRandomFaults(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*scenarios; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rng := nodetest.Rand(seed)
				w := newWorld(t, nodetest.Options{Seed: seed, Nodes: 3 + rng.IntN(2), Latency: time.Millisecond})
				w.job.TTLsAt = w.job.Backup.Time.Add(ttl - 90*time.Second)
				for range 4 {
					w.interrupt(rng)
				}
				w.complete()
				w.wantExpirations()
			})
		})
	}
}

// interrupt seeds until every node has met a fault, and then cuts the power.
func (w *world) interrupt(rng *rand.Rand) {
	for _, s := range w.Servers {
		at := nodetest.AtWrite(1 + rng.IntN(150))
		if rng.IntN(4) == 0 {
			s.BreakDisk(func(op errorfs.Op) bool { return strings.Contains(op.Path, "staging") && at(op) })
		} else {
			s.CutPower(at)
		}
	}
	isolated := w.Servers[:rng.IntN(2)]
	nodetest.EachLink(isolated, w.Servers, w.Network.CutBoth)
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Duration(rng.Int64N(int64(5*time.Second))))
	defer cancel()
	w.t.Log("interrupted:", w.job.Run(ctx))
	nodetest.EachLink(isolated, w.Servers, w.Network.HealBoth)
	for _, s := range w.Servers {
		s.Crash(rng.IntN(100), rng)
		if files := stagedFiles(w.t, s); len(files) > 0 && rng.IntN(3) == 0 {
			w.damage(s, files[rng.IntN(len(files))], rng)
		}
	}
	nodetest.StartNodes(w.t, w.Servers...)
}

func stagedFiles(t *testing.T, s *nodetest.Server) (paths []string) {
	disk := s.Image()
	for dirs := []string{"/data"}; len(dirs) > 0; dirs = dirs[1:] {
		names, err := disk.List(dirs[0])
		harness.Check(t, err)
		for _, name := range names {
			path := disk.PathJoin(dirs[0], name)
			info, err := disk.Stat(path)
			harness.Check(t, err)
			if info.IsDir() {
				dirs = append(dirs, path)
			} else if strings.Contains(path, "staging") && info.Size() > 0 {
				paths = append(paths, path)
			}
		}
	}
	slices.Sort(paths)
	return paths
}

// damage flips a bit in a file of a stopped node. It replaces the file, which may have another link.
func (w *world) damage(s *nodetest.Server, path string, rng *rand.Rand) {
	w.t.Log("damaged:", s.Name, path)
	disk := s.Image()
	old, err := disk.Open(path)
	harness.Check(w.t, err)
	defer old.Close()
	data, err := io.ReadAll(old)
	harness.Check(w.t, err)
	data[rng.IntN(len(data))] ^= 1
	f, err := disk.Create(path, vfs.WriteCategoryUnspecified)
	harness.Check(w.t, err)
	defer f.Close()
	_, err = f.Write(data)
	harness.Check(w.t, err)
	s.SetImage(disk)
}

// wantExpirations waits for the leaders to remove all keys with a TTL, which needs their index entries.
func (w *world) wantExpirations() {
	app := w.open()
	defer app.Close()
	time.Sleep(100 * time.Second)
	if n, err := app.Count(w.t.Context(), client.All(), client.Consistent()); n != keys/2 || err != nil {
		w.t.Fatalf("%d keys are left, want %d: %v", n, keys/2, err)
	}
}
