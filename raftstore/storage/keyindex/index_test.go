package keyindex

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// onNode runs a test in virtual time, on a node that wants the arcs low and high.
func onNode(t *testing.T, test func(*testing.T, *node)) {
	synctest.Test(t, func(t *testing.T) { test(t, newNode(t, low, high)) })
}

func TestIX1_HoldsUnderRandomOperationsAndCrashes(t *testing.T) {
	arcs := []shardmap.Arc{low, high}
	keys := [][]string{keysIn(low, "k", 12), keysIn(high, "k", 12)}
	checked := 0
	for seed := range uint64(12) {
		onNode(t, func(t *testing.T, n *node) {
			rng := rand.New(rand.NewPCG(seed, 26))
			change := func() {
				shard := rng.IntN(len(arcs))
				switch draw := rng.IntN(40); {
				case draw < 30:
					n.apply(func(b *Batch) { randomWrites(n, b, rng, keys[shard]) })
				case draw < 35:
					n.install(arcs[shard], keys[shard][rng.IntN(len(keys[shard])+1):]...)
				case draw < 37:
					n.must(n.db.Flush())
				case draw < 39:
					n.Enable()
				default:
					n.Rebuild(errors.New("injected"))
				}
				checked += n.checkIX1()
			}
			n.between = change
			for range 60 {
				if n.runJob(); rng.IntN(15) == 0 {
					n.crash()
				}
				change()
			}
			n.between = nil
			n.Enable()
			if n.settle(); !n.Covers(low) || !n.Covers(high) {
				t.Fatalf("seed %d: the builder did not finish", seed)
			}
			n.checkIX1()
		})
	}
	if checked < 1000 {
		t.Errorf("only %d covered keys were checked", checked)
	}
}

func randomWrites(n *node, b *Batch, rng *rand.Rand, keys []string) {
	key := dataKey(keys[0])
	for range 8 {
		if rng.IntN(3) == 0 {
			key = dataKey(keys[rng.IntN(len(keys))])
		}
		switch rng.IntN(3) {
		case 0:
			n.must(b.Set(key, []byte("v")))
		case 1:
			n.must(b.Delete(key))
		default:
			_, _, err := b.Get(key)
			n.must(err)
		}
	}
}

func TestIX1_CoverageIsWithdrawnDurablyBeforeAnIngest(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Enable()
		n.put(keysIn(low, "old", 5)...)
		n.settle()
		fresh := keysIn(low, "new", 5)
		n.install(low, fresh...)
		n.crash()
		if n.Covers(low) || !n.Covers(high) {
			t.Errorf("after the crash, the replaced arc is covered: %t, the other: %t", n.Covers(low), n.Covers(high))
		}
		n.settle()
		n.wantEntries(fresh)
	})
}

func TestIX1_AnIngestAfterARemovalIsDurablyUncovered(t *testing.T) {
	for _, paused := range []bool{false, true} {
		onNode(t, func(t *testing.T, n *node) {
			n.Enable()
			n.put(keysIn(low, "old", 5)...)
			n.settle()
			n.paused = paused
			n.install(low)
			n.checkIX1()
			from, to := state.Span(low)
			n.must(n.Replace(t.Context(), low, func() error {
				return n.db.IngestAndExcise(t.Context(), []string{n.table(keysIn(low, "new", 5))}, from, to)
			}))
			n.checkIX1()
		})
	}
}

func TestIX1_AFailedWithdrawalIsFlushedByTheNextReplace(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Enable()
		n.settle()
		n.must(n.db.Flush())
		flush, full := n.opts.Flush, errors.New("the disk is full")
		n.opts.Flush = func(context.Context) error { return full }
		err := n.Replace(t.Context(), low, func() error { return errors.New("the data was changed") })
		if !errors.Is(err, full) {
			t.Fatal(err)
		}
		n.opts.Flush = flush
		n.must(n.Withdraw(t.Context(), low))
		if n.crash(); n.Covers(low) {
			t.Error("the coverage is back after a crash")
		}
	})
}

func TestIX1_ABuildDoesNotCoverSlotsThatWereReplacedMeanwhile(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Enable()
		fresh := keysIn(low, "new", 20)
		n.afterFirstChunk(func() { n.install(low, fresh...) })
		n.checkIX1()
		n.settle()
		n.wantEntries(fresh)
	})
}

func TestIX1_TheBuilderWaitsForBatchesWithoutEntries(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		keys := keysIn(low, "k", 1)
		n.apply(func(b *Batch) {
			n.must(b.Set(dataKey(keys[0]), nil))
			n.Enable()
			n.settle()
		})
		n.checkIX1()
		n.settle()
		n.wantEntries(keys)
	})
}

func TestIX1_ASweepSparesAShardThatReturns(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Enable()
		keys := keysIn(low, "k", 5)
		n.put(keys...)
		n.settle()
		n.install(low)
		n.must(n.CoverEmpty(t.Context(), low))
		n.put(keys[:2]...)
		n.between = func() { n.checkIX1() }
		n.settle()
		n.wantEntries(keys[:2])
	})
}

func TestIX1_AViewGetsTheCoverageOfItsOwnMoment(t *testing.T) {
	n := newNode(t, low)
	n.Enable()
	n.settle()
	coveredInView := func(before, after func()) bool {
		mark := n.Mark()
		before()
		it, err := n.db.NewIter(nil)
		n.must(err)
		after()
		covered, err := n.CoveredSince(mark, statedb.ReadIter(it))
		n.must(errors.Join(err, it.Close()))
		return covered.HasAll(low)
	}
	if covered, err := n.CoveredSince(n.Mark(), nil); err != nil || !covered.HasAll(low) {
		t.Errorf("an unchanged record must answer without reading the view: %v", err)
	}
	install := func() { n.install(low, keysIn(low, "installed", 3)...) }
	if coveredInView(install, n.settle) {
		t.Error("a view between a snapshot and its indexing is covered, like the states before and after it")
	}
	if !coveredInView(func() {}, install) {
		t.Error("a view from before a snapshot has lost its coverage")
	}
}

func TestASweepRemovesTheEntriesOfADepartedReplicaDespiteACrash(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Enable()
		staying := keysIn(high, "k", 10)
		n.put(slices.Concat(staying, keysIn(low, "k", 1500))...) // more than one chunk
		n.settle()
		n.wanted.Remove(low)
		n.install(low)
		n.afterFirstChunk(func() { n.must(n.db.Flush()) })
		n.crash()
		if left := len(n.entries()); left <= len(staying) || left >= 1500 {
			t.Fatalf("the crash did not interrupt the sweep: %d entries are left", left)
		}
		n.settle()
		n.wantEntries(staying)
	})
}

func TestNothingIsWrittenUntilTheIndexIsEnabled(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		keys := keysIn(low, "k", 1500)
		n.must(n.CoverEmpty(t.Context(), low))
		n.put(keys...)
		n.install(low, keys...)
		n.Rebuild(errors.New("injected"))
		n.settle()
		from, to := Bounds()
		it, err := n.db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
		n.must(err)
		if it.First() {
			t.Errorf("the index has the key %q", it.Key())
		}
		n.must(it.Close())

		n.Enable()
		if n.must(n.CoverEmpty(t.Context(), low)); n.Covers(low) {
			t.Error("slots with data were covered as empty")
		}
		n.settle()
		n.wantEntries(keys)
	})
}

func TestJobsWaitWhileTheyArePaused(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		keys := keysIn(low, "k", 1500)
		n.put(keys...)
		n.Enable()
		n.paused = true
		n.settle()
		n.wantEntries()

		var sizes []int // of the index, whenever the job asks
		n.between = func() {
			sizes = append(sizes, len(n.entries()))
			n.paused = len(sizes) >= 2 && len(sizes) < 5
		}
		n.settle()
		if sizes[1] == 0 || sizes[4] != sizes[1] || sizes[5] == sizes[4] {
			t.Errorf("the job did not stop and resume: the index had %v entries", sizes)
		}
		n.wantEntries(keys)
	})
}

func TestOnlyUserKeysGetEntries(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Enable()
		n.wanted.Add(shardmap.SystemArc)
		key := []byte(keysIn(low, "k", 1)[0])
		n.put(string(key))
		n.apply(func(b *Batch) {
			n.must(b.Set(state.DataKey(nil, shardmap.SystemSlot, []byte("node")), nil))
			n.must(b.Set(state.DeadlineKey(nil, 1, 1, []byte("due")), nil))
			n.must(b.Set(state.RecordKey(0), nil))
			n.must(b.Delete(state.DataKey(nil, shardmap.SystemSlot, key)))
		})
		n.settle()
		n.wantEntries([]string{string(key)})
	})
}

func TestAKeyThatWasJustReadGetsNoSecondEntry(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Enable()
		n.put("counter")
		plain, b := n.db.NewBatch(), n.NewBatch()
		_, _, err := b.Get(dataKey("counter"))
		n.must(errors.Join(err, b.Set(dataKey("counter"), nil), plain.Set(dataKey("counter"), nil)))
		if b.Len() != plain.Len() {
			t.Errorf("the update takes %d bytes, and %d without an index", b.Len(), plain.Len())
		}
		n.must(errors.Join(b.Close(), plain.Close()))
	})
}

func TestAPutDoesNotAllocate(t *testing.T) {
	n := newNode(t)
	n.Enable()
	b, key := n.NewBatch(), dataKey("user/1234567890")
	if allocs := testing.AllocsPerRun(1000, func() { _ = b.Set(key, key) }); allocs != 0 {
		t.Errorf("a put allocates %v times", allocs)
	}
	n.must(b.Close())
}

func TestACheckFindsAMissingEntryAndARebuildRestoresIt(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Enable()
		keys := keysIn(low, "k", 10)
		n.put(keys...)
		check := func() error {
			view := n.db.NewSnapshot()
			defer view.Close()
			c := NewCheck(view)
			for _, key := range keys {
				c.Key(dataKey(key), 0)
			}
			return c.Close()
		}
		n.must(n.db.Delete(Key(nil, []byte(keys[3])), pebble.NoSync))
		if damage := check(); damage != nil {
			t.Fatalf("keys of uncovered slots were checked: %v", damage)
		}
		n.settle()
		n.must(n.db.Delete(Key(nil, []byte(keys[3])), pebble.NoSync))
		damage := check()
		if damage == nil {
			t.Fatal("the missing entry was not found")
		}
		n.Rebuild(damage)
		n.settle()
		if damage := check(); damage != nil || !n.Covers(low) || n.Rebuilds() != 1 {
			t.Errorf("after %d rebuilds, the slots are covered: %t, with the damage %v", n.Rebuilds(), n.Covers(low), damage)
		}
	})
}

func TestACheckBeyondTheCacheSamplesKeysWithinItsBudget(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Enable()
		keys := keysIn(low, "k", 10)
		n.put(keys...)
		n.settle()
		n.must(n.db.Delete(Key(nil, []byte(keys[3])), pebble.NoSync))
		n.must(n.db.Flush())
		view := n.db.NewSnapshot()
		defer view.Close()
		c := NewCheck(view)
		if c.Key(dataKey(keys[0]), 0); c.spent == 0 {
			t.Error("the check did not count the blocks that it read from disk")
		}
		c.allowed = 0
		if c.Key(dataKey(keys[3]), 0); c.err != nil {
			t.Error("a key was looked up although the budget was spent")
		}
		if c.Key(dataKey(keys[3]), int(c.spent*dataPerByte)); c.Close() == nil {
			t.Error("reading more data did not resume the lookups")
		}
	})
}

func TestAMalformedRecordCausesARebuild(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		keys := keysIn(low, "k", 10)
		n.put(keys...)
		n.must(errors.Join(n.db.Set(recordKey, []byte("x"), pebble.NoSync), n.db.Flush()))
		n.crash()
		n.settle()
		n.wantEntries(keys)
	})
}

func TestIX1_HoldsWhileJobsAndWritersRunConcurrently(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { n.Run(ctx) })
		for i, arc := range []shardmap.Arc{low, high} {
			rng, keys := rand.New(rand.NewPCG(uint64(i), 0)), keysIn(arc, "k", 50)
			running.Go(func() {
				for clock.Sleep(ctx, time.Duration(1+rng.IntN(10))*time.Millisecond) == nil {
					n.apply(func(b *Batch) { randomWrites(n, b, rng, keys) })
				}
			})
		}
		for range 3 {
			time.Sleep(100 * time.Millisecond)
			n.Rebuild(errors.New("injected")) // the first has no effect
			n.Enable()
			for !n.Covers(low) || !n.Covers(high) {
				time.Sleep(10 * time.Millisecond)
			}
			if n.checkIX1() == 0 {
				t.Error("no key was checked")
			}
		}
	})
}

func TestSlots(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var set Slots
	var model [shardmap.SlotEnd]bool
	draw := func() shardmap.Arc {
		from := shardmap.Slots - 300 + shardmap.Slot(rng.IntN(301))
		return shardmap.Arc{From: from, To: min(from+1+shardmap.Slot(rng.IntN(150)), shardmap.SlotEnd)}
	}
	for range 500 {
		arc, add := draw(), rng.IntN(2) == 0
		if add {
			set.Add(arc)
		} else {
			set.Remove(arc)
		}
		for slot := arc.From; slot < min(arc.To, shardmap.Slots); slot++ {
			model[slot] = add
		}
		arc = draw()
		if set.HasAll(arc) == slices.Contains(model[arc.From:arc.To], false) || set.Has(arc.From) != model[arc.From] {
			t.Fatalf("the set differs from the model in %s", arc)
		}
	}
}

func TestTheSamplesOfLongChecksCoverEveryKey(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Enable()
		n.settle()
		view, unindexed, found := n.db.NewSnapshot(), dataKey(keysIn(low, "k", 1)[0]), 0
		defer view.Close()
		for seed := range uint64(sampleEvery) {
			c := NewCheck(view)
			c.Sample(seed)
			c.keys = allKeys
			if c.Key(unindexed, 0); c.Close() != nil {
				found++
			}
		}
		if found != 1 {
			t.Errorf("%d of %d seeds found the missing entry, want one", found, sampleEvery)
		}
		whole := NewCheck(view)
		whole.keys = allKeys
		if whole.Key(unindexed, 0); whole.Close() == nil {
			t.Error("a check without sampling has skipped a key")
		}
	})
}
