package raftstore

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// A disk with plenty of space gets back that of deleted values too, wherever they lie.
func TestAnIdleNodeReclaimsTheSpaceOfDeletedKeys(t *testing.T) {
	for name, settled := range map[string]bool{"in level 0": false, "in the last level": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTestCluster(t, 1)
				n := c.nodes[nodeID(1)]
				n.stop()
				n.listen()
				n.opts = func(o *Options) { o.MemTableBytes = 32 << 20 } // one flush takes all values
				n.start()
				c.create(record(2, wholeRing, 1))
				g, value, random := c.leader(2), make([]byte, 400<<10), rand.NewChaCha8([32]byte{})
				db := g.store.state
				const keys = 20
				for i := range keys {
					_, _ = random.Read(value)
					mustPut(t, g, fmt.Sprint(i), string(value))
				}
				mustPut(t, g, "kept", "v")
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
					if err := <-del(g, fmt.Sprint(i)); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(3 * time.Minute)
				if size := db.Metrics().Total().TablesSize; size > int64(len(value)) {
					t.Errorf("the tables still take %d bytes", size)
				}
				mustGet(t, g, "kept", "v")
			})
		})
	}
}
