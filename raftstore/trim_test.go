package raftstore

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func (c *testCluster) leaderWithLargeTrims() *Group {
	for _, n := range c.nodes {
		if err := n.store.RaiseLevel(shardmap.LargeCollectionLevel); err != nil {
			c.t.Fatal(err)
		}
	}
	return c.leader(2)
}

func mustRunOnJobs(t *testing.T, g *Group, line string, more ...[]byte) {
	t.Helper()
	words := append(bytes.Fields([]byte(line)), more...)
	if res, err := do(g, onJobs(string(words[0]), words[1:]...)); err != nil || res.Verdict != state.Applied {
		t.Fatalf("%s: %q, %v", line, res.Verdict, err)
	}
}

func addBulk(t *testing.T, g *Group, line string) {
	job, random := make([]byte, bulkValueBytes), rand.NewChaCha8([32]byte{})
	for range bulkKeys {
		_, _ = random.Read(job)
		mustRunOnJobs(t, g, line, job)
	}
}

func TestCO6_ALargeTrimFreesAFullDisk(t *testing.T) {
	for _, row := range []struct {
		add, trim string
		level     diskspace.Level
	}{
		{"rpush", "ltrim 0 0", diskspace.Critical},
		{"zadd 0", "zremrangebyrank 1 -1", diskspace.Critical},
		{"xadd * f", "xadd maxlen 1 * f v", diskspace.Low},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, disks := withSmallDisks(t)
			c.create(record(2, wholeRing, 1, 2, 3))
			g := c.leaderWithLargeTrims()
			addBulk(t, g, row.add)
			for _, n := range c.nodes {
				mustCompact(t, n.store)
			}
			if row.level == diskspace.Low {
				keepFull(c, disks, 12<<20, row.level)
			} else {
				keepFull(c, disks, 3<<20, row.level)
			}
			mustRunOnJobs(t, g, row.trim)
			c.await("the space is free after "+row.trim, 2*time.Minute, func() bool {
				return g.store.state.Metrics().Total().TablesSize < 6*bulkValueBytes
			})
			c.agree(2)
		})
	}
}

func TestCO6_AnIdleNodeReclaimsATrimInLevel0(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[nodeID(1)]
		n.stop()
		n.listen()
		n.opts = func(o *Options) { o.MemTableBytes = 32 << 20 } // one flush takes all elements
		n.start()
		c.create(record(2, wholeRing, 1))
		g := c.leaderWithLargeTrims()
		addBulk(t, g, "rpush")
		time.Sleep(time.Minute)
		mustRunOnJobs(t, g, "ltrim 0 0")
		time.Sleep(3 * time.Minute)
		if size := g.store.state.Metrics().Total().TablesSize; size > 2*bulkValueBytes {
			t.Errorf("the tables still take %d bytes", size)
		}
	})
}
