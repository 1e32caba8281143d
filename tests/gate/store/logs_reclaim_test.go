package store

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

// A disk with plenty of space gets back that of deleted values too, wherever they lie.
func TestAnIdleNodeReclaimsTheSpaceOfDeletedKeys(t *testing.T) {
	for name, settled := range map[string]bool{"in level 0": false, "in the last level": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 1)
				n := c.Nodes[storetest.NodeID(1)]
				n.Stop()
				n.Listen()
				n.Tune = func(o *raftstore.Options) { o.MemTableBytes = 32 << 20 } // one flush takes all values
				n.Start()
				c.Create(storetest.Record(2, storetest.WholeRing, 1))
				g, value, random := c.Leader(2), make([]byte, 400<<10), rand.NewChaCha8([32]byte{})
				db := g.Engine().State()
				const keys = 20
				for i := range keys {
					_, _ = random.Read(value)
					storetest.MustPut(t, g, fmt.Sprint(i), string(value))
				}
				storetest.MustPut(t, g, "kept", "v")
				time.Sleep(time.Minute)
				if settled {
					db.Reclaim()
				}
				time.Sleep(time.Minute)
				before := db.Metrics()
				time.Sleep(2 * time.Minute)
				if now := db.Metrics(); now.Total().TablesSize < keys*int64(len(value)) || now.Compact.Count != before.Compact.Count {
					t.Fatalf("without deletes, %d compactions became %d, and left %d bytes", before.Compact.Count, now.Compact.Count, now.Total().TablesSize)
				}

				for i := range keys {
					if err := <-storetest.Del(g, fmt.Sprint(i)); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(3 * time.Minute)
				if size := db.Metrics().Total().TablesSize; size > int64(len(value)) {
					t.Errorf("the tables still take %d bytes", size)
				}
				storetest.MustGet(t, g, "kept", "v")
			})
		})
	}
}
