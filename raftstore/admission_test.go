package raftstore

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/hang"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/quotafs"
	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// oneStuck is two shards on one node, the first of which applies nothing for a
// while, and bounds that one shard alone could use up.
func oneStuck(t *testing.T, change func(*Options)) (stuck, other *Group, hanging *hang.Point) {
	c := newTestCluster(t, 1)
	n := c.nodes[nodeID(1)]
	n.stop()
	n.listen()
	hanging = new(hang.Point)
	n.opts = func(o *Options) {
		o.BeforeApply = func(shard shardmap.ShardID) {
			if shard == 2 {
				hanging.Pass()
			}
		}
		o.MaxNodeQueuedOps, o.MaxNodeQueuedReads = 100, 100
		if change != nil {
			change(o)
		}
	}
	n.start()
	c.create(record(2, shardmap.Arc{From: 0, To: 8000}, 1), record(3, shardmap.Arc{From: 8000, To: shardmap.Slots}, 1))
	return c.leader(2), c.leader(3), hanging
}

// P8, P9: a shard that stands still gets its share of what a node queues and no
// more; the others write and read on, and afterwards nothing is left of it.
func TestP8_AStuckShardDoesNotTakeTheNodesQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck, other, hang := oneStuck(t, nil)
		key := keyOf(stuck)
		mustPut(t, stuck, key, "v")
		synctest.Wait() // an answered write gives its place back a moment later
		hang.Begin()
		var writes []<-chan error
		for range 200 {
			writes = append(writes, propose(stuck, key, "w"))
		}
		time.Sleep(50 * time.Millisecond) // they are committed, and reads wait for them
		reads := make(chan error, 200)
		for range 200 {
			stuck.Get(&replica.Read{Keys: [][]byte{[]byte(key)}, Deadline: time.Now().Add(time.Minute),
				Done: func(_ []replica.Value, _ uint64, err error) { reads <- err }})
		}
		time.Sleep(100 * time.Millisecond)
		if h := stuck.store.Backpressure(); h.Writes != 50 || h.ReadKeys != 50 || h.Refused != 300 || h.WriteBytes < 50 {
			t.Errorf("held by a shard that stands still: %+v", h)
		}
		for range 20 {
			mustPut(t, other, keyOf(other), "v")
			mustGet(t, other, keyOf(other), "v")
		}
		hang.End()
		refused := 0
		for _, w := range writes {
			var e *kverr.Error
			switch err := <-w; {
			case err == nil:
			case errors.As(err, &e) && e.Kind == kverr.Overloaded && e.RetryAfter > 0:
				refused++
			default:
				t.Error(err)
			}
		}
		for range 200 {
			if err := <-reads; err != nil {
				if kverr.KindOf(err) != kverr.Overloaded {
					t.Error(err)
				}
				refused++
			}
		}
		synctest.Wait()
		if h := stuck.store.Backpressure(); refused != 300 || h.Writes != 0 || h.WriteBytes != 0 || h.ReadKeys != 0 {
			t.Errorf("%d refused; left: %+v", refused, h)
		}
		mustPut(t, stuck, key, "x")
	})
}

// Bytes are bounded as the count is, and a shard with nothing queued may write what
// is allowed at all.
func TestP9_BytesOfANodesQueuesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck, other, hang := oneStuck(t, func(o *Options) { o.MaxNodeQueuedBytes = replica.MaxWriteBytes })
		hang.Begin()
		var writes []<-chan error
		for range 20 {
			writes = append(writes, propose(stuck, keyOf(stuck), strings.Repeat("x", 1<<20)))
		}
		synctest.Wait()
		if h := stuck.store.Backpressure(); h.WriteBytes > replica.MaxWriteBytes/2 || h.WriteBytes < replica.MaxWriteBytes/2-2<<20 {
			t.Errorf("%d bytes are held", h.WriteBytes)
		}
		mustPut(t, other, keyOf(other), strings.Repeat("y", 4<<20))
		hang.End()
		for _, w := range writes {
			<-w
		}
	})
}

// What nobody waits for any more is not held by a shard that stands still.
func TestExpiredWritesLeaveTheAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck, _, hang := oneStuck(t, nil)
		hang.Begin()
		answers := make(chan error, 30)
		for i := range 30 {
			stuck.Propose(&replica.Write{
				Ops:      []state.Op{{Kind: state.OpPut, Key: []byte(keyOf(stuck)), Value: []byte(fmt.Sprint(i))}},
				Deadline: time.Now().Add(300 * time.Millisecond),
				Done:     func(_ []state.Result, _ uint64, err error) { answers <- err },
			})
			time.Sleep(time.Millisecond) // the first is in flight, the others wait
		}
		time.Sleep(100 * time.Millisecond)
		if h := stuck.store.Backpressure(); h.Writes != 30 {
			t.Fatalf("held: %+v", h)
		}
		time.Sleep(400 * time.Millisecond)
		count := make(map[kverr.Kind]int)
		for range 30 {
			count[kverr.KindOf(<-answers)]++
		}
		// One entry is in flight; its writes may still be applied.
		held := int(stuck.store.Backpressure().Writes)
		if held != 1 || count[kverr.OutcomeUnknown] != held || count[kverr.Deadline] != 30-held {
			t.Errorf("%d are held after %v", held, count)
		}
		hang.End()
		synctest.Wait()
		if h := stuck.store.Backpressure(); h.Writes != 0 || h.WriteBytes != 0 {
			t.Errorf("left: %+v", h)
		}
	})
}

// A group that stops or is restarted gives back what it held.
func TestAStoppedGroupGivesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		c.isolate(g.store.opts.Self, true)
		var writes []<-chan error
		for i := range 50 {
			writes = append(writes, propose(g, fmt.Sprint("k", i), "v"))
		}
		synctest.Wait()
		if h := g.store.Backpressure(); h.Writes != 50 {
			t.Fatalf("held: %+v", h)
		}
		if err := g.store.restart(g, "test"); err != nil {
			t.Fatal(err)
		}
		for _, w := range writes {
			<-w
		}
		if h := g.store.Backpressure(); h.Writes != 0 || h.WriteBytes != 0 || h.ReadKeys != 0 {
			t.Errorf("left: %+v", h)
		}
	})
}

// Thousands of short operations that each write a large value again are spread over
// many batches, however many callers there are.
func TestP9_ShortOperationsMakeNoHugeBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[nodeID(1)]
		n.stop()
		var before, largest uint64
		n.opts = func(o *Options) {
			o.BeforeApply = func(shardmap.ShardID) {
				if n.store != nil {
					now := n.store.appliedBytes.Load()
					largest, before = max(largest, now-before), now
				}
			}
		}
		n.listen()
		n.start()
		c.create(record(2, wholeRing, 1))
		g := c.leader(2)
		const value, callers = 32 << 10, 40
		mustPut(t, g, "a", strings.Repeat("v", value))
		ops := make([]state.Op, replica.MaxGrowingOps)
		for i := range ops {
			ops[i] = state.Op{Kind: state.OpExpire, Key: []byte("a"), Expiry: state.ExpireAfter, TTL: uint64(time.Hour.Microseconds())}
		}
		done := make(chan error, callers)
		for range callers {
			g.Propose(&replica.Write{Ops: ops, Deadline: time.Now().Add(time.Minute), Done: func(_ []state.Result, _ uint64, err error) { done <- err }})
		}
		for range callers {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		mustPut(t, g, "b", "1")
		if most := uint64(replica.MaxGrowingOps * (value + 1<<10)); largest > most {
			t.Errorf("a batch of %d bytes; want %d at most", largest, most)
		}
	})
}

func del(g *Group, key string) <-chan error {
	ch := make(chan error, 1)
	g.Propose(&replica.Write{
		Ops: []state.Op{{Kind: state.OpDelete, Key: []byte(key)}}, Deadline: time.Now().Add(time.Minute),
		Done: func(_ []state.Result, _ uint64, err error) { ch <- err },
	})
	return ch
}

// Puts are refused before Pebble stalls, which would stop every shard; deletes and
// reads go on, and so do puts when a flush has made room.
func TestPutsAreRefusedBeforeAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, g := hangingDisk(t)
		mustPut(t, g, "a", "1")
		fill(t, g, "first", 3000) // memtables grow to their size
		fs.tables.Begin()
		var refusal error
		for i := 0; i < 100 && refusal == nil; i++ {
			_, refusal = put(g, fmt.Sprint("k", i), strings.Repeat("x", 64<<10))
			time.Sleep(20 * time.Millisecond)
		}
		var e *kverr.Error
		if !errors.As(refusal, &e) || e.Kind != kverr.Overloaded || e.RetryAfter != admission.StallRetry || e.Shard != 2 {
			t.Fatalf("puts beside a state database that does not flush: %v", refusal)
		}
		if _, events := g.store.DatabaseEvents(); events.Stalls != 0 || !g.store.Backpressure().NearStall {
			t.Errorf("refused, but not before the stall: %+v", events)
		}
		if size, one := g.store.state.Metrics().MemTable.Size, g.store.opts.MemTableBytes; size <= (statedb.StopMemTables-1)*one {
			t.Errorf("refused with %d bytes in memtables; a stall is at %d", size, statedb.StopMemTables*one)
		}
		if err := g.Admits(&state.Op{Kind: state.OpPut}); kverr.KindOf(err) != kverr.Overloaded {
			t.Errorf("admits a put: %v", err)
		}
		if err := <-del(g, "a"); err != nil {
			t.Errorf("a delete: %v", err)
		}
		if v, err := get(g, "a"); err != nil || v.Found {
			t.Errorf("a read: %+v, %v", v, err)
		}
		fs.tables.End()
		time.Sleep(2 * time.Second)
		if g.store.Backpressure().NearStall {
			t.Error("there is room again, and it is not seen")
		}
		mustPut(t, g, "a", "2")
	})
}

// A log that stalls holds up heartbeats, so overload would bring elections.
func TestPutsAreRefusedBeforeTheLogStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, fs := newTestCluster(t, 1), new(hangingFS)
		c.onDisk(func(n *testNode) vfs.FS {
			var err error
			if fs.FS, err = quotafs.New(n.fs, "data", testDisk); err != nil { // for small memtables
				t.Fatal(err)
			}
			return fs
		})
		defer fs.logTables.End()
		c.create(record(2, wholeRing, 1))
		g, value := c.leader(2), strings.Repeat("x", 256<<10)
		write := func(memTables int) (err error) {
			for i := 0; i < memTables*smallestMemTable/len(value) && err == nil; i++ {
				_, err = put(g, "k", value)
				time.Sleep(tickEvery)
			}
			return err
		}
		if err := write(2); err != nil {
			t.Fatal(err)
		}
		fs.logTables.Begin()
		err := write(2)
		if log, _ := g.store.DatabaseEvents(); kverr.KindOf(err) != kverr.Overloaded || log.Stalls != 0 {
			t.Fatalf("after %d stalls: %v", log.Stalls, err)
		}
		if err := <-del(g, "k"); err != nil {
			t.Errorf("a delete: %v", err)
		}
		fs.logTables.End()
		time.Sleep(admission.StallRetry)
		mustPut(t, g, "k", "v")
	})
}

// Memtables have room of their own, and leave cached blocks theirs.
func TestMemtablesLeaveTheBlocksTheirCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[nodeID(1)]
		n.stop()
		n.opts = func(o *Options) { o.CacheBytes, o.MemTableBytes = 4<<20, 4<<20 }
		n.listen()
		n.start()
		c.create(record(2, wholeRing, 1))
		g := c.leader(2)
		stored := fill(t, g, "cold", 1000)
		fill(t, g, "hot", 4000)
		if err := g.store.flush(); err != nil {
			t.Fatal(err)
		}
		misses := func() int64 {
			before := g.store.state.Metrics().BlockCache.Misses
			for key, value := range stored {
				mustGet(t, g, key, value)
			}
			return g.store.state.Metrics().BlockCache.Misses - before
		}
		first, again := misses(), misses()
		if first < 100 || again > first/20 {
			t.Errorf("a megabyte was read with %d blocks from the disk, and again with %d, beside a cache of 4 MiB", first, again)
		}
	})
}

// During a stall nothing is proposed that would wait for it, but for the system
// shard.
func TestAStallRefusesWritesOfAllKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		system := record(shardmap.SystemShard, shardmap.Arc{From: shardmap.SystemSlot, To: shardmap.SlotEnd}, 1)
		c.create(system, record(2, wholeRing, 1))
		g, sys := c.leader(2), c.leader(shardmap.SystemShard)
		for name, events := range map[string]interface {
			StallBegin()
			StallEnd() time.Duration
		}{"log": &g.store.events.log, "state": &g.store.events.state} {
			mustPut(t, g, "a", "1")
			events.StallBegin()
			if err := <-propose(g, "a", "2"); kverr.KindOf(err) != kverr.Overloaded {
				t.Errorf("%s: a put: %v", name, err)
			}
			if err := <-del(g, "a"); kverr.KindOf(err) != kverr.Overloaded {
				t.Errorf("%s: a delete: %v", name, err)
			}
			mustGet(t, g, "a", "1")
			mustPut(t, sys, "s", "1")
			events.StallEnd()
			mustPut(t, g, "a", "2")
		}
	})
}

// The state database is asked how it does about each second, and more often the more
// is applied, or while puts are refused: a stall must not come between two looks.
func TestTheStateIsAskedMoreOftenUnderLoad(t *testing.T) {
	s := &Store{opts: Options{MemTableBytes: 8000}, sampler: &sampler{wake: make(chan struct{}, 1)}}
	nearStall := false
	asked := func(looks int, applied uint64) (times int) {
		for range looks {
			s.sampler.poll(s.appliedBytes.Add(applied), s.opts.MemTableBytes, nearStall)
			select {
			case <-s.sampler.wake:
				times++
			default:
			}
		}
		return times
	}
	// At every tenth look, and for each eighth of a memtable that was applied.
	for _, c := range []struct {
		applied uint64
		want    int
	}{{0, 10}, {10, 10}, {250, 30}, {999, 50}, {1000, 100}, {5000, 100}} {
		if got := asked(100, c.applied); got != c.want {
			t.Errorf("%d bytes between two looks: asked %d times in 100; want %d", c.applied, got, c.want)
		}
	}
	nearStall = true
	if got := asked(100, 0); got != 100 {
		t.Errorf("while puts are refused: asked %d times in 100", got)
	}
}

// What is applied is counted for that.
func TestAppliedBytesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.create(record(2, wholeRing, 1))
		g := c.leader(2)
		before := g.store.appliedBytes.Load()
		mustPut(t, g, "a", strings.Repeat("x", 5000))
		if got := g.store.appliedBytes.Load() - before; got < 5000 || got > 6000 {
			t.Errorf("%d bytes were counted for 5000", got)
		}
	})
}
