package store

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/hang"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// oneStuck is two shards on one node, the first of which applies nothing for a
// while, and bounds that one shard alone could use up.
func oneStuck(t *testing.T, change func(*raftstore.Options)) (stuck, other *group.Group, hanging *hang.Point) {
	c := storetest.NewCluster(t, 1)
	n := c.Nodes[storetest.NodeID(1)]
	n.Stop()
	n.Listen()
	hanging = new(hang.Point)
	n.Tune = func(o *raftstore.Options) {
		o.Hooks.BeforeApply = func(shard shardmap.ShardID) {
			if shard == 2 {
				hanging.Pass()
			}
		}
		o.MaxNodeQueuedOps, o.MaxNodeQueuedReads = 100, 100
		if change != nil {
			change(o)
		}
	}
	n.Start()
	c.Create(storetest.Record(2, shardmap.Arc{From: 0, To: 8000}, 1), storetest.Record(3, shardmap.Arc{From: 8000, To: shardmap.Slots}, 1))
	return c.Leader(2), c.Leader(3), hanging
}

// P8, P9: a shard that stands still gets its share of what a node queues and no
// more; the others write and read on, and afterwards nothing is left of it.
func TestP8_AStuckShardDoesNotTakeTheNodesQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck, other, hang := oneStuck(t, nil)
		key := storetest.KeyOf(stuck)
		storetest.MustPut(t, stuck, key, "v")
		synctest.Wait() // an answered write gives its place back a moment later
		hang.Begin()
		var writes []<-chan error
		for range 200 {
			writes = append(writes, storetest.Propose(stuck, key, "w"))
		}
		time.Sleep(50 * time.Millisecond) // they are committed, and reads wait for them
		reads := make(chan error, 200)
		for range 200 {
			stuck.Get(&replica.Read{Keys: [][]byte{[]byte(key)}, Deadline: time.Now().Add(time.Minute),
				Done: func(_ []replica.Value, _ uint64, err error) { reads <- err }})
		}
		time.Sleep(100 * time.Millisecond)
		if h := storetest.StoreOf(stuck).Backpressure(); h.Writes != 50 || h.ReadKeys != 50 || h.Refused != 300 || h.WriteBytes < 50 {
			t.Errorf("held by a shard that stands still: %+v", h)
		}
		for range 20 {
			storetest.MustPut(t, other, storetest.KeyOf(other), "v")
			storetest.MustGet(t, other, storetest.KeyOf(other), "v")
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
		if h := storetest.StoreOf(stuck).Backpressure(); refused != 300 || h.Writes != 0 || h.WriteBytes != 0 || h.ReadKeys != 0 {
			t.Errorf("%d refused; left: %+v", refused, h)
		}
		storetest.MustPut(t, stuck, key, "x")
	})
}

// Bytes are bounded as the count is, and a shard with nothing queued may write what
// is allowed at all.
func TestP9_BytesOfANodesQueuesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck, other, hang := oneStuck(t, func(o *raftstore.Options) { o.MaxNodeQueuedBytes = replica.MaxWriteBytes })
		hang.Begin()
		var writes []<-chan error
		for range 20 {
			writes = append(writes, storetest.Propose(stuck, storetest.KeyOf(stuck), strings.Repeat("x", 1<<20)))
		}
		synctest.Wait()
		if h := storetest.StoreOf(stuck).Backpressure(); h.WriteBytes > replica.MaxWriteBytes/2 || h.WriteBytes < replica.MaxWriteBytes/2-2<<20 {
			t.Errorf("%d bytes are held", h.WriteBytes)
		}
		storetest.MustPut(t, other, storetest.KeyOf(other), strings.Repeat("y", 4<<20))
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
				Ops:      []state.Op{{Kind: state.OpPut, Key: []byte(storetest.KeyOf(stuck)), Value: []byte(fmt.Sprint(i))}},
				Deadline: time.Now().Add(300 * time.Millisecond),
				Done:     func(_ []state.Result, _ uint64, err error) { answers <- err },
			})
			time.Sleep(time.Millisecond) // the first is in flight, the others wait
		}
		time.Sleep(100 * time.Millisecond)
		if h := storetest.StoreOf(stuck).Backpressure(); h.Writes != 30 {
			t.Fatalf("held: %+v", h)
		}
		time.Sleep(400 * time.Millisecond)
		count := make(map[kverr.Kind]int)
		for range 30 {
			count[kverr.KindOf(<-answers)]++
		}
		// One entry is in flight; its writes may still be applied.
		held := int(storetest.StoreOf(stuck).Backpressure().Writes)
		if held != 1 || count[kverr.OutcomeUnknown] != held || count[kverr.Deadline] != 30-held {
			t.Errorf("%d are held after %v", held, count)
		}
		hang.End()
		synctest.Wait()
		if h := storetest.StoreOf(stuck).Backpressure(); h.Writes != 0 || h.WriteBytes != 0 {
			t.Errorf("left: %+v", h)
		}
	})
}

// A group that stops or is restarted gives back what it held.
func TestAStoppedGroupGivesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		c.Isolate(g.Node(), true)
		var writes []<-chan error
		for i := range 50 {
			writes = append(writes, storetest.Propose(g, fmt.Sprint("k", i), "v"))
		}
		synctest.Wait()
		if h := storetest.StoreOf(g).Backpressure(); h.Writes != 50 {
			t.Fatalf("held: %+v", h)
		}
		if err := storetest.StoreOf(g).Restart(g, "test"); err != nil {
			t.Fatal(err)
		}
		for _, w := range writes {
			<-w
		}
		if h := storetest.StoreOf(g).Backpressure(); h.Writes != 0 || h.WriteBytes != 0 || h.ReadKeys != 0 {
			t.Errorf("left: %+v", h)
		}
	})
}

// Thousands of short operations that each write a large value again are spread over
// many batches, however many callers there are.
func TestP9_ShortOperationsMakeNoHugeBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		var before, largest uint64
		n.Tune = func(o *raftstore.Options) {
			o.Hooks.BeforeApply = func(shardmap.ShardID) {
				if n.Store != nil {
					now := n.Store.Engine().AppliedBytes()
					largest, before = max(largest, now-before), now
				}
			}
		}
		n.Listen()
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		const value, callers = 32 << 10, 40
		storetest.MustPut(t, g, "a", strings.Repeat("v", value))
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
		storetest.MustPut(t, g, "b", "1")
		if most := uint64(replica.MaxGrowingOps * (value + 1<<10)); largest > most {
			t.Errorf("a batch of %d bytes; want %d at most", largest, most)
		}
	})
}

// Puts are refused before Pebble stalls, which would stop every shard; deletes and
// reads go on, and so do puts when a flush has made room.
func TestPutsAreRefusedBeforeAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, g := storetest.HangingDisk(t)
		storetest.MustPut(t, g, "a", "1")
		storetest.Fill(t, g, "first", 3000) // memtables grow to their size
		fs.Tables.Begin()
		var refusal error
		for i := 0; i < 100 && refusal == nil; i++ {
			_, refusal = storetest.Put(g, fmt.Sprint("k", i), strings.Repeat("x", 64<<10))
			time.Sleep(20 * time.Millisecond)
		}
		var e *kverr.Error
		if !errors.As(refusal, &e) || e.Kind != kverr.Overloaded || e.RetryAfter != admission.StallRetry || e.Shard != 2 {
			t.Fatalf("puts beside a state database that does not flush: %v", refusal)
		}
		if _, events := storetest.StoreOf(g).DatabaseEvents(); events.Stalls != 0 || !storetest.StoreOf(g).Backpressure().NearStall {
			t.Errorf("refused, but not before the stall: %+v", events)
		}
		if size, one := g.Engine().State().Metrics().MemTable.Size, g.Engine().MemTableBytes(); size <= (statedb.StopMemTables-1)*one {
			t.Errorf("refused with %d bytes in memtables; a stall is at %d", size, statedb.StopMemTables*one)
		}
		if err := g.Admits(&state.Op{Kind: state.OpPut}); kverr.KindOf(err) != kverr.Overloaded {
			t.Errorf("admits a put: %v", err)
		}
		if err := <-storetest.Del(g, "a"); err != nil {
			t.Errorf("a delete: %v", err)
		}
		if v, err := storetest.Get(g, "a"); err != nil || v.Found {
			t.Errorf("a read: %+v, %v", v, err)
		}
		fs.Tables.End()
		time.Sleep(2 * time.Second)
		if storetest.StoreOf(g).Backpressure().NearStall {
			t.Error("there is room again, and it is not seen")
		}
		storetest.MustPut(t, g, "a", "2")
	})
}

// Memtables have room of their own, and leave cached blocks theirs.
func TestMemtablesLeaveTheBlocksTheirCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		n.Tune = func(o *raftstore.Options) { o.CacheBytes, o.MemTableBytes = 4<<20, 4<<20 }
		n.Listen()
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		stored := storetest.Fill(t, g, "cold", 1000)
		storetest.Fill(t, g, "hot", 4000)
		if err := g.Engine().Flush(); err != nil {
			t.Fatal(err)
		}
		misses := func() int64 {
			before := g.Engine().State().Metrics().BlockCache.Misses
			for key := range stored { // not through the group, whose row cache would answer some
				_, value, err := g.Engine().State().Get(state.DataKey(nil, shardmap.SlotOf([]byte(key)), []byte(key)))
				if err != nil {
					t.Fatal(err)
				}
				_ = value.Close()
			}
			return g.Engine().State().Metrics().BlockCache.Misses - before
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
		c := storetest.NewCluster(t, 1)
		system := storetest.Record(shardmap.SystemShard, shardmap.Arc{From: shardmap.SystemSlot, To: shardmap.SlotEnd}, 1)
		c.Create(system, storetest.Record(2, storetest.WholeRing, 1))
		g, sys := c.Leader(2), c.Leader(shardmap.SystemShard)
		events := storetest.StoreOf(g).TestHooks().StateEvents()
		storetest.MustPut(t, g, "a", "1")
		events.StallBegin()
		if err := <-storetest.Propose(g, "a", "2"); kverr.KindOf(err) != kverr.Overloaded {
			t.Errorf("a put: %v", err)
		}
		if err := <-storetest.Del(g, "a"); kverr.KindOf(err) != kverr.Overloaded {
			t.Errorf("a delete: %v", err)
		}
		storetest.MustGet(t, g, "a", "1")
		storetest.MustPut(t, sys, "s", "1")
		events.StallEnd()
		storetest.MustPut(t, g, "a", "2")
	})
}

// What is applied is counted for that.
func TestAppliedBytesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		before := g.Engine().AppliedBytes()
		storetest.MustPut(t, g, "a", strings.Repeat("x", 5000))
		if got := g.Engine().AppliedBytes() - before; got < 5000 || got > 6000 {
			t.Errorf("%d bytes were counted for 5000", got)
		}
	})
}
