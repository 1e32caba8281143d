package traffic

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/state"
)

// testClock counts how often it is read, and can be set.
type testClock struct {
	clock.Clock
	readings, offset atomic.Int64
}

func (c *testClock) WallMicros() uint64 {
	c.readings.Add(1)
	return c.Clock.WallMicros() + uint64(c.offset.Load())
}

// testNode is a running recorder together with the figures that it reads.
type testNode struct {
	*Recorder
	clock testClock

	mu     sync.Mutex
	totals Totals
	disk   Disk
}

func startNode(t testing.TB, seed uint64) *testNode {
	n := &testNode{clock: testClock{Clock: clock.NewVirtual()}}
	n.Recorder = NewRecorder(Options{
		Self: "n", Clock: &n.clock, Random: rand.NewPCG(seed, 0),
		Totals: func() (totals Totals) { n.locked(func() { totals = n.totals }); return totals },
		Disk:   func() (disk Disk) { n.locked(func() { disk = n.disk }); return disk },
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	return n
}

func (n *testNode) locked(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// numbered is an endless batch whose keys are made only when they are sampled.
type numbered func(i int) string

func (keys numbered) Key(i int) []byte { return []byte(keys(i)) }

func (numbered) Txn(int) *state.Txn { return nil }

// read has shard 2 serve a rate of keys for some seconds, in batches.
func (n *testNode) read(seconds, rate int, keys numbered) {
	const batch = 16
	for s := range seconds {
		for from, end := s*rate, (s+1)*rate; from < end; from += batch {
			n.Served(2, false, keys, from, min(from+batch, end))
		}
		sleep(time.Second)
	}
}

// sleep lets the recorder finish what is due at the end of the time, too.
func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// every returns distinct keys, except that every nth one is "hot".
func every(nth int) numbered {
	return func(i int) string {
		if i%nth == 0 {
			return "hot"
		}
		return fmt.Sprint("cold", i)
	}
}

func near(got, want, tolerance float64) bool { return math.Abs(got-want) <= tolerance*want }

func wantOnlyHot(t *testing.T, r *adminv1.TrafficResponse, key string, rate float64) {
	t.Helper()
	if len(r.Keys) != 1 || len(r.Slots) != 1 {
		t.Fatalf("%d hot keys and %d hot slots, want one of each", len(r.Keys), len(r.Slots))
	}
	if k := r.Keys[0]; string(k.Key) != key || k.Slot != r.Slots[0].Slot || !near(totalOf(k.Rate), rate, 0.3) {
		t.Errorf("the hot key is %.20q at %v in slot %d; want %.20q at %.0f/s in slot %d", k.Key, k.Rate, k.Slot, key, rate, r.Slots[0].Slot)
	}
}

func TestAHotKeyIsFoundAtAnyRate(t *testing.T) {
	for _, tc := range []struct{ rate, nth int }{{2, 1}, {20, 1}, {20, 4}, {2000, 100}, {200_000, 1}, {200_000, 100}} {
		t.Run(fmt.Sprintf("one in %d of %d", tc.nth, tc.rate), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startNode(t, 1)
				n.read(window, tc.rate, every(tc.nth))
				r := n.Traffic(nil, 0)
				wantOnlyHot(t, r, "hot", float64(tc.rate/tc.nth))
				if got := r.Shards[0].Rate.Reads; got != float64(tc.rate) {
					t.Errorf("the shard has %v reads/s, want exactly %d", got, tc.rate)
				}
			})
		})
	}
}

func TestAQuietHotKeyIsFoundAfterABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, 1)
		n.read(2, 200_000, every(math.MaxInt))
		n.read(window+1, 20, every(1))
		wantOnlyHot(t, n.Traffic(nil, 0), "hot", 20)
	})
}

func TestAnEvenLoadHasNothingHot(t *testing.T) {
	// At the highest rate the stride is 128, so a sampler with fixed gaps would see few keys of a cycle.
	for _, rate := range []int{20, 1000, 128 * samplesPerPeriod} {
		for _, keys := range []int{10, 128, 1024, 1_000_000} {
			random := rand.New(rand.NewPCG(uint64(rate), uint64(keys)))
			for name, next := range map[string]numbered{
				"cycle":  func(i int) string { return fmt.Sprint("k", i%keys) },
				"random": func(int) string { return fmt.Sprint("k", random.IntN(keys)) },
			} {
				synctest.Test(t, func(t *testing.T) {
					n := startNode(t, uint64(keys))
					n.read(window, rate, next)
					if r := n.Traffic(nil, 0); len(r.Keys)+len(r.Slots) > 0 {
						t.Errorf("%s of %d keys at %d/s: %v and %v are hot", name, keys, rate, r.Keys, r.Slots)
					}
				})
			}
		}
	}
}

func TestAHashTagMakesAHotSlotWithoutAHotKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, 1)
		n.read(window, 100, func(i int) string { return fmt.Sprint("{foo}", i) })
		if r := n.Traffic(nil, 0); len(r.Keys) != 0 || len(r.Slots) != 1 || r.Slots[0].Slot != 12182 {
			t.Errorf("%v and %v are hot, want only slot 12182", r.Keys, r.Slots)
		}
	})
}

func TestLongKeysTakeBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		long := func(key string) string { return fmt.Sprintf("%4096s", key) }
		n := startNode(t, 1)
		n.read(3, 200_000, func(i int) string {
			if i%200_000 < 50_000 { // Cold keys come first in each period, and take the room that they can.
				return long(fmt.Sprint(i))
			}
			return long(every(10)(i))
		})
		wantOnlyHot(t, n.Traffic(nil, 0), long("hot"), 3*15_000/window)
		for _, p := range n.periods {
			var names int
			for _, k := range p.sample {
				names += len(k.name)
			}
			if names > nameBytesPerPeriod || len(p.sample) > 4*samplesPerPeriod {
				t.Errorf("a period holds %d keys with %d bytes of names", len(p.sample), names)
			}
		}
	})
}

func TestConcurrentBatchesAreSampledFairly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, 1)
		var clients sync.WaitGroup
		for range 4 {
			clients.Go(func() {
				for from := 0; from < 200; from += 2 {
					n.Served(2, true, every(1), from, from+2)
				}
			})
		}
		clients.Wait()
		sleep(time.Second)
		if r := n.Traffic(nil, 0); len(r.Keys) != 1 || r.Keys[0].Rate.Writes != 800/window {
			t.Errorf("%v, want each of the 800 writes sampled once", r.Keys)
		}
	})
}

func TestAnIdleRecorderForgetsAndSleeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, 1)
		wantAsleep := func(when string) {
			sleep(2 * time.Second)
			before := n.clock.readings.Load()
			if sleep(8 * time.Second); n.clock.readings.Load() != before {
				t.Errorf("the recorder wakes up %s", when)
			}
		}
		wantAsleep("before the first request")
		n.read(window, 1000, every(2))
		wantAsleep("after the last request")
		if r := n.Traffic(nil, 0); len(r.Keys)+len(r.Slots)+len(r.Shards) > 0 {
			t.Errorf("ten seconds after the last request: %v", r)
		}
		n.read(window, 20, every(1))
		wantOnlyHot(t, n.Traffic(nil, 0), "hot", 20)
	})
}

func TestTheLimitKeepsTheBusiest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, 1)
		n.read(window, 60, func(i int) string { return "aaabbc"[i%6:][:1] })
		if r := n.Traffic(nil, 2); len(r.Keys) != 2 || len(r.Slots) != 2 || string(r.Keys[0].Key)+string(r.Keys[1].Key) != "ab" {
			t.Errorf("%v and %v, want a and b", r.Keys, r.Slots)
		}
	})
}
