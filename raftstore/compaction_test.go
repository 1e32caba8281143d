package raftstore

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
	"github.com/ringfort/ringfort/internal/quotafs"
	"github.com/ringfort/ringfort/raftstore/diskspace"
)

const bulkKeys, bulkValueBytes = 24, 256 << 10

func putBulk(t *testing.T, g *Group) {
	value, random := make([]byte, bulkValueBytes), rand.NewChaCha8([32]byte{})
	for i := range bulkKeys {
		_, _ = random.Read(value)
		mustPut(t, g, fmt.Sprint(i), string(value))
	}
	mustPut(t, g, "kept", "v")
}

func deleteBulk(t *testing.T, g *Group) {
	for i := range bulkKeys {
		if err := <-del(g, fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
}

func tryCompact(ctx context.Context, s *Store) error {
	_, err := s.Compact(ctx, func(_, _ uint64) {})
	return err
}

func mustCompact(t *testing.T, s *Store) Compacted {
	t.Helper()
	done, err := s.Compact(t.Context(), func(_, _ uint64) {})
	if err != nil {
		t.Fatal(err)
	}
	return done
}

// keepFull is like fillAll, but also takes the space that the nodes free in response.
func keepFull(c *testCluster, disks []*quotafs.FS, left int64, level diskspace.Level) {
	c.t.Helper()
	since := time.Now()
	c.await(level.String(), time.Minute, func() bool {
		for i, d := range disks {
			if d.Free() > left || c.nodes[nodeID(i+1)].store.space.Level() != level {
				d.FillUp(left)
				since = time.Now()
			}
		}
		return time.Since(since) > lowSpacePause
	})
}

// followerNumber returns the number of a node that does not lead g's shard.
func followerNumber(g *Group) int {
	if g.store.opts.Self == nodeID(1) {
		return 2
	}
	return 1
}

func TestMT4_AFollowerReclaimsWhatWasJustDeleted(t *testing.T) {
	for _, level := range []diskspace.Level{diskspace.OK, diskspace.Low} {
		synctest.Test(t, func(t *testing.T) {
			c, disks := withSmallDisks(t)
			c.create(record(2, wholeRing, 1, 2, 3))
			g := c.leader(2)
			n, disk := c.nodes[nodeID(followerNumber(g))], disks[followerNumber(g)-1]
			putBulk(t, g)
			c.agree(2)
			if err := n.store.flush(); err != nil {
				t.Fatal(err)
			}
			if level == diskspace.Low {
				keepFull(c, disks, 10<<20, level)
			}
			deleteBulk(t, g)

			free := disk.Free()
			done := mustCompact(t, n.store)
			if state, log := done.After.StateBytes(), done.After.LogBytes(); state >= bulkValueBytes || log >= 1<<20 || len(done.Warnings) > 0 {
				t.Errorf("space %v: %d bytes of state and %d of logs remain; warnings: %q", level, state, log, done.Warnings)
			}
			reported := int64(done.Before.StateBytes() + done.Before.LogBytes() - done.After.StateBytes() - done.After.LogBytes())
			if freed := disk.Free() - free; freed < max(bulkKeys*bulkValueBytes, reported)*9/10 {
				t.Errorf("space %v: the disk gained %d bytes, and the result claims %d", level, freed, reported)
			}
			n.stop()
			n.listen()
			n.start()
			c.agree(2)
			mustGet(t, c.leader(2), "kept", "v")
		})
	}
}

func TestMT4_ACompactionKeepsTheLogThatAReplicaNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		c.agree(2)
		has := g.Status().LastIndex
		c.isolate(nodeID(followerNumber(g)), true)
		putBulk(t, g)
		deleteBulk(t, g)
		done := mustCompact(t, g.store)
		if first := g.Status().FirstIndex; first > has || !strings.Contains(fmt.Sprint(done.Warnings), "log of shard 2 was kept") {
			t.Errorf("the log starts at %d, and a follower ends at %d; warnings: %q", first, has, done.Warnings)
		}
	})
}

func TestMT4_ACompactionDoesNotFillTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := withSmallDisks(t)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		putBulk(t, g)
		mustCompact(t, g.store)
		reader, err := g.store.state.NewIter(nil)
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		deleteBulk(t, g)
		if done := mustCompact(t, g.store); !strings.Contains(fmt.Sprint(done.Warnings), "hold old data") {
			t.Errorf("a reader holds the deleted values, but the warnings are %q", done.Warnings)
		}
		for _, disk := range []struct {
			free  int64
			level diskspace.Level
		}{{10 << 20, diskspace.Low}, {3 << 20, diskspace.Critical}} {
			keepFull(c, disks, disk.free, disk.level)
			if err := tryCompact(t.Context(), g.store); !errors.Is(err, kverr.NoSpace) {
				t.Errorf("space %v: %v", disk.level, err)
			}
		}
		mustGet(t, g, "kept", "v")
	})
}

func TestMT4_KeptLogsAreNotCopiedWithoutRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := withSmallDisks(t)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		c.agree(2)
		c.isolate(nodeID(followerNumber(g)), true)
		for range 8 {
			mustPut(t, g, "k", strings.Repeat("v", bulkValueBytes))
		}
		keepFull(c, disks, 17<<20, diskspace.OK) // just above low, at which a node gives up retained logs
		done := mustCompact(t, g.store)
		if n := done.After.Log.Compact.Count - done.Before.Log.Compact.Count; n > 0 || !strings.Contains(fmt.Sprint(done.Warnings), "not rewritten") {
			t.Errorf("the logs were compacted %d times; warnings: %q", n, done.Warnings)
		}
	})
}

func TestCompactionsRunOneAtATimeAndCanBeStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		c.isolate(nodeID(followerNumber(g)), true) // compactions wait for it
		putBulk(t, g)
		ended := make(chan error)
		begin := func(ctx context.Context) {
			synctest.Wait()
			go func() { ended <- tryCompact(ctx, g.store) }()
			time.Sleep(settleTimeout / 5)
		}
		ctx, cancel := context.WithCancel(t.Context())
		begin(ctx)
		if err := tryCompact(ctx, g.store); !errors.Is(err, kverr.Conflict) {
			t.Errorf("a second compaction: %v", err)
		}
		if cancel(); !errors.Is(<-ended, context.Canceled) {
			t.Error("the compaction was not canceled")
		}
		begin(t.Context())
		c.nodes[g.store.opts.Self].stop()
		for _, err := range []error{<-ended, tryCompact(t.Context(), g.store)} {
			if !errors.Is(err, kverr.Closed) {
				t.Errorf("after the store has stopped: %v", err)
			}
		}
	})
}
