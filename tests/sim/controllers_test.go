package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/fault"
)

// wantedObjects is how many objects a controller should create in each set.
const wantedObjects = 3

// Two controllers create objects until their mirrors show enough, while leaders are deposed, nodes
// crash, and shards split and merge. The one that calls Sync never creates too many. The other shows
// that the scenarios can tell the difference.
func TestWH8_AControllerNeverCreatesTooMany(t *testing.T) {
	var careful, hasty tally
	faults := make(map[string]int)
	eachSeed(t, func(t *testing.T, seed uint64) {
		s, before := newControllerScenario(t, seed), careful
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for i, c := range []*setController{{prefix: "careful/", syncs: true, tally: &careful}, {prefix: "hasty/", tally: &hasty}} {
			running.Go(func() {
				if err := c.run(ctx, s, uint64(i)); err != nil {
					t.Errorf("%s: %v", c.prefix, err)
				}
			})
		}
		if err := s.disturbControllers(faults); err != nil {
			t.Error(err)
		}
		stop()
		if running.Wait(); careful.overfull > before.overfull || careful.sets == before.sets {
			t.Errorf("%d of %d sets have too many objects", careful.overfull-before.overfull, careful.sets-before.sets)
		}
	})
	summarize(t, "sets with too many objects: %d of %d with Sync, and %d of %d without; faults %v",
		careful.overfull, careful.sets, hasty.overfull, hasty.sets, faults)
	if hasty.overfull == 0 {
		t.Error("no controller needed Sync")
	}
}

func newControllerScenario(t *testing.T, seed uint64) *scenario {
	s := &scenario{t: t, plan: Plan{Seed: seed}, rng: rand.New(rand.NewPCG(seed, 0xc7)), logger: slog.New(slog.DiscardHandler)}
	s.cluster = nodetest.Start(t, nodetest.Options{
		Seed: seed,
		Configure: func(i int, c *config.Config) {
			if c.LeaderLeases = seed%2 == 0; i == 0 {
				c.ElectionTimeout = 4 * time.Second // it is slow to notice that it is deposed
			}
			if seed%3 == 0 {
				c.HistoryKeep = 0 // mirrors must list their keys again
			}
		},
		Tune: func(_ int, o *raftstore.Options) { o.MemTableBytes, o.WatchBytesPerShard = 256<<10, 4<<10 },
	})
	s.transfer(s.cluster.Servers[0].Node())
	awaitLeads(s.cluster.Servers[0].Node())
	return s
}

// disturbControllers deposes the leaders that the mirrors watch, and then injects two random faults.
// A split or a merge accompanies each of those.
func (s *scenario) disturbControllers(counts map[string]int) error {
	kinds := []fault.Kind{fault.Crash, fault.Isolate, fault.Hold, fault.Transfer, fault.DiskHangs}
	time.Sleep(time.Second / 2)
	for _, kind := range []fault.Kind{fault.Depose, kinds[s.rng.IntN(len(kinds))], kinds[s.rng.IntN(len(kinds))]} {
		var reshaping sync.WaitGroup
		if rng := rand.New(rand.NewPCG(s.rng.Uint64(), 0)); kind != fault.Depose {
			reshaping.Go(func() {
				if rng.IntN(2) == 0 && (&splitter{s: s}).split(shardmap.Slot(1+rng.IntN(shardmap.Slots-1))) == nil {
					counts["split"]++
				} else if m := (&merger{s: s, rng: rng}); m.merge() == nil {
					counts["merge"] += m.done
				}
			})
		}
		time.Sleep(between(s.rng, 0, time.Second/2))
		err := s.injectBriefly(kind)
		if reshaping.Wait(); err != nil {
			return err
		}
		counts[fmt.Sprint(kind)]++
		time.Sleep(time.Second)
	}
	return nil
}

func (s *scenario) injectBriefly(kind fault.Kind) error {
	srv, length := s.cluster.Servers[s.rng.IntN(len(s.cluster.Servers))], between(s.rng, time.Second, 4*time.Second)
	switch step := (fault.Step{Nodes: []int{srv.Index}}); kind {
	case fault.Depose:
		s.isolate(fault.Step{Nodes: []int{0}})
		length = 5 * time.Second
	case fault.Crash:
		srv.Crash(50, s.rng)
	case fault.Isolate:
		s.isolate(step)
	case fault.Hold:
		s.isolate(step, nodetest.Outside)
	case fault.Transfer:
		s.transfer(nil)
	case fault.DiskHangs:
		srv.HangApply()
		defer srv.Unhang()
	}
	time.Sleep(length)
	var err error
	for _, end := range s.pending {
		err = errors.Join(err, end.do())
	}
	if s.pending = nil; !srv.Up() {
		err = errors.Join(err, srv.Start())
	}
	return err
}

type tally struct{ sets, overfull int }

// setController fills one set of objects after the other.
type setController struct {
	*tally
	prefix string
	syncs  bool
	writer *client.Client
	mirror *mirror.Mirror
}

// run gives the mirror a client of its own, which learns nothing from the writes.
func (c *setController) run(until context.Context, s *scenario, seed uint64) error {
	reader, err := s.open(2 * seed)
	if err != nil {
		return err
	}
	defer reader.Close()
	if c.writer, err = s.open(2*seed + 1); err != nil {
		return err
	}
	defer c.writer.Close()
	c.mirror = mirror.New(reader, client.Prefix(c.prefix))
	defer c.mirror.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Minute)
	defer cancel()
	err = c.mirror.Wait(ctx)
	for n := 0; err == nil && until.Err() == nil; n++ {
		err = c.fill(ctx, fmt.Sprint(c.prefix, n, "/"))
		time.Sleep(200 * time.Millisecond)
	}
	return err
}

func (c *setController) fill(ctx context.Context, set string) error {
	c.sets++
	for created := 0; len(slices.Collect(c.mirror.Snapshot().Range(client.Prefix(set).Bounds()))) < wantedObjects; created++ {
		if created == wantedObjects {
			c.overfull++
			return nil
		}
		err := c.create(ctx, fmt.Sprint(set, created))
		if err == nil && c.syncs {
			err = c.mirror.Sync(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// create writes half of the objects in transactions with a key in another slot, which no mirror has.
func (c *setController) create(ctx context.Context, key string) (err error) {
	if shardmap.SlotOf([]byte(key))%2 == 0 {
		_, err = c.writer.Put(ctx, key, nil)
	} else {
		_, err = c.writer.Txn().Then(client.OpPut(key, nil), client.OpPut("audit/"+key, nil)).Commit(ctx, client.CrossSlot())
	}
	return err
}
