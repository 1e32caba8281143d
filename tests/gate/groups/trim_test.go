package groups

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

func mustRunOnJobs(t *testing.T, g *group.Group, line string, more ...[]byte) {
	t.Helper()
	words := append(bytes.Fields([]byte(line)), more...)
	if res, err := storetest.Do(g, storetest.OnJobs(string(words[0]), words[1:]...)); err != nil || res.Verdict != state.Applied {
		t.Fatalf("%s: %q, %v", line, res.Verdict, err)
	}
}

func addBulk(t *testing.T, g *group.Group, line string) {
	job, random := make([]byte, storetest.BulkValueBytes), rand.NewChaCha8([32]byte{})
	for range storetest.BulkKeys {
		_, _ = random.Read(job)
		mustRunOnJobs(t, g, line, job)
	}
}

func TestCO6_ALargeTrimFreesAFullDisk(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for _, row := range []struct {
		add, trim string
		level     diskspace.Level
	}{
		{"rpush", "ltrim 0 0", diskspace.Critical},
		{"zadd 0", "zremrangebyrank 1 -1", diskspace.Critical},
		{"xadd * f", "xadd maxlen 1 * f v", diskspace.Low},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, disks := storetest.WithSmallDisks(t)
			c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
			g := c.Leader(2)
			addBulk(t, g, row.add)
			for _, n := range c.Nodes {
				storetest.MustCompact(t, n.Store)
			}
			if row.level == diskspace.Low {
				storetest.KeepFull(c, disks, 12<<20, row.level)
			} else {
				storetest.KeepFull(c, disks, 3<<20, row.level)
			}
			mustRunOnJobs(t, g, row.trim)
			c.Await("the space is free after "+row.trim, 2*time.Minute, func() bool {
				return g.Engine().State().Metrics().Total().TablesSize < 6*storetest.BulkValueBytes
			})
			c.Agree(2)
		})
	}
}

func TestCO6_AnIdleNodeReclaimsATrimInLevel0(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		n.Listen()
		n.Tune = func(o *raftstore.Options) { o.MemTableBytes = 32 << 20 } // one flush takes all elements
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		addBulk(t, g, "rpush")
		time.Sleep(time.Minute)
		mustRunOnJobs(t, g, "ltrim 0 0")
		time.Sleep(3 * time.Minute)
		if size := g.Engine().State().Metrics().Total().TablesSize; size > 2*storetest.BulkValueBytes {
			t.Errorf("the tables still take %d bytes", size)
		}
	})
}
