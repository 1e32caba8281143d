package clients

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
)

// dropIndexEntry restarts a node without the index entry of a key.
func dropIndexEntry(t *testing.T, s *nodetest.Server, key string) {
	t.Helper()
	nodetest.StopNodes(t, s)
	if err := s.EditState(func(db *pebble.DB) error {
		return db.Delete(keyindex.Key(nil, []byte(key)), pebble.NoSync)
	}); err != nil {
		t.Fatal(err)
	}
	nodetest.StartNodes(t, s)
}

func TestIX2_BackgroundVerificationChecksTheIndexOfASingleReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1, Configure: nodetest.WithAdmin})
		c.Client(t, 0).MustPut("key", "value")
		only := c.Servers[0]
		only.Configure(func(cfg *config.Config) { cfg.VerifyInterval = time.Second })
		dropIndexEntry(t, only, "key")
		c.AwaitServed(t)
		nodetest.Await(t, "the index is rebuilt", func() bool {
			store := only.Node().Store()
			g, _ := store.Group(2)
			return store.Counters().IndexRebuilds == 1 && !g.Indexing()
		})
		nodetest.Await(t, "the age of the result is reported", func() bool {
			series, _ := c.Scrape(t, 0)
			return series["ringfort_verify_oldest_age_seconds"] > 0
		})
	})
}

func TestIX2_VerificationRebuildsAnIndexThatLacksAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: nodetest.WithAdmin})
		openApplication(t, c).put("key", "value")
		c.Hashes(t, 2, 1) // all replicas have applied the put
		damaged := c.Servers[2]
		dropIndexEntry(t, damaged, "key")
		c.AwaitServed(t)

		found := c.Hashes(t, 2, 2)
		for name, said := range found {
			if said.GetIndexDamaged() != (name == damaged.Name) || said.GetHash() != found[damaged.Name].GetHash() {
				t.Errorf("%s says %v", name, said)
			}
		}
		nodetest.Await(t, "the index is rebuilt", func() bool {
			series, _ := c.Scrape(t, damaged.Index)
			return series["ringfort_index_rebuilds_total"] == 1 && series["ringfort_index_pending_replicas"] == 0
		})
		if said := c.Hashes(t, 2, 3)[damaged.Name]; said.GetIndexDamaged() {
			t.Errorf("after the rebuild, the node says %v", said)
		}
		if held := damaged.Node().Store().Quarantined(); len(held) > 0 {
			t.Errorf("replicas were quarantined: %+v", held)
		}
	})
}
