package store

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storage/compaction"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

func putBulk(t *testing.T, g *group.Group) {
	value, random := make([]byte, storetest.BulkValueBytes), rand.NewChaCha8([32]byte{})
	for i := range storetest.BulkKeys {
		_, _ = random.Read(value)
		storetest.MustPut(t, g, fmt.Sprint(i), string(value))
	}
	storetest.MustPut(t, g, "kept", "v")
}

func deleteBulk(t *testing.T, g *group.Group) {
	for i := range storetest.BulkKeys {
		if err := <-storetest.Del(g, fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
}

func tryCompact(ctx context.Context, s *raftstore.Store) error {
	_, err := s.Compact(ctx, func(_, _ uint64) {})
	return err
}

// followerNumber returns the number of a node that does not lead g's shard.
func followerNumber(g *group.Group) int {
	if g.Node() == storetest.NodeID(1) {
		return 2
	}
	return 1
}

func TestMT4_AFollowerReclaimsWhatWasJustDeleted(t *testing.T) {
	for _, level := range []diskspace.Level{diskspace.OK, diskspace.Low} {
		synctest.Test(t, func(t *testing.T) {
			c, disks := storetest.WithSmallDisks(t)
			c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
			g := c.Leader(2)
			n, disk := c.Nodes[storetest.NodeID(followerNumber(g))], disks[followerNumber(g)-1]
			putBulk(t, g)
			c.Agree(2)
			if err := n.Store.Engine().Flush(); err != nil {
				t.Fatal(err)
			}
			if level == diskspace.Low {
				storetest.KeepFull(c, disks, 10<<20, level)
			}
			deleteBulk(t, g)

			free := disk.Free()
			done := storetest.MustCompact(t, n.Store)
			if state, log := done.After.StateBytes(), done.After.LogBytes(); state >= storetest.BulkValueBytes || log >= 1<<20 || len(done.Warnings) > 0 {
				t.Errorf("space %v: %d bytes of state and %d of logs remain; warnings: %q", level, state, log, done.Warnings)
			}
			reported := int64(done.Before.StateBytes() + done.Before.LogBytes() - done.After.StateBytes() - done.After.LogBytes())
			if freed := disk.Free() - free; freed < max(storetest.BulkKeys*storetest.BulkValueBytes, reported)*9/10 {
				t.Errorf("space %v: the disk gained %d bytes, and the result claims %d", level, freed, reported)
			}
			n.Stop()
			n.Listen()
			n.Start()
			c.Agree(2)
			storetest.MustGet(t, c.Leader(2), "kept", "v")
		})
	}
}

func TestMT4_ACompactionKeepsTheLogThatAReplicaNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		c.Agree(2)
		has := g.Status().LastIndex
		c.Isolate(storetest.NodeID(followerNumber(g)), true)
		putBulk(t, g)
		deleteBulk(t, g)
		done := storetest.MustCompact(t, storetest.StoreOf(g))
		if first := g.Status().FirstIndex; first > has || !strings.Contains(fmt.Sprint(done.Warnings), "log of shard 2 was kept") {
			t.Errorf("the log starts at %d, and a follower ends at %d; warnings: %q", first, has, done.Warnings)
		}
	})
}

func TestMT4_ACompactionDoesNotFillTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		putBulk(t, g)
		storetest.MustCompact(t, storetest.StoreOf(g))
		reader, err := g.Engine().State().NewIter(nil)
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		deleteBulk(t, g)
		if done := storetest.MustCompact(t, storetest.StoreOf(g)); !strings.Contains(fmt.Sprint(done.Warnings), "hold old data") {
			t.Errorf("a reader holds the deleted values, but the warnings are %q", done.Warnings)
		}
		for _, disk := range []struct {
			free  int64
			level diskspace.Level
		}{{10 << 20, diskspace.Low}, {3 << 20, diskspace.Critical}} {
			storetest.KeepFull(c, disks, disk.free, disk.level)
			if err := tryCompact(t.Context(), storetest.StoreOf(g)); !errors.Is(err, kverr.NoSpace) {
				t.Errorf("space %v: %v", disk.level, err)
			}
		}
		storetest.MustGet(t, g, "kept", "v")
	})
}

func TestMT4_KeptLogsAreNotCopiedWithoutRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		c.Agree(2)
		c.Isolate(storetest.NodeID(followerNumber(g)), true)
		for range 8 {
			storetest.MustPut(t, g, "k", strings.Repeat("v", storetest.BulkValueBytes))
		}
		storetest.KeepFull(c, disks, 17<<20, diskspace.OK) // just above low, at which a node gives up retained logs
		done := storetest.MustCompact(t, storetest.StoreOf(g))
		if n := done.After.Log.Compact.Count - done.Before.Log.Compact.Count; n > 0 || !strings.Contains(fmt.Sprint(done.Warnings), "not rewritten") {
			t.Errorf("the logs were compacted %d times; warnings: %q", n, done.Warnings)
		}
	})
}

func TestCompactionsRunOneAtATimeAndCanBeStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		c.Isolate(storetest.NodeID(followerNumber(g)), true) // compactions wait for it
		putBulk(t, g)
		ended := make(chan error)
		begin := func(ctx context.Context) {
			synctest.Wait()
			go func() { ended <- tryCompact(ctx, storetest.StoreOf(g)) }()
			time.Sleep(compaction.SettleTimeout / 5)
		}
		ctx, cancel := context.WithCancel(t.Context())
		begin(ctx)
		if err := tryCompact(ctx, storetest.StoreOf(g)); !errors.Is(err, kverr.Conflict) {
			t.Errorf("a second compaction: %v", err)
		}
		if cancel(); !errors.Is(<-ended, context.Canceled) {
			t.Error("the compaction was not canceled")
		}
		begin(t.Context())
		c.Nodes[g.Node()].Stop()
		for _, err := range []error{<-ended, tryCompact(t.Context(), storetest.StoreOf(g))} {
			if !errors.Is(err, kverr.Closed) {
				t.Errorf("after the store has stopped: %v", err)
			}
		}
	})
}
