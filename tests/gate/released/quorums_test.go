package released

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// The two silent nodes could return with their old release, and lead every data shard.
func TestN5_TheMigrationWaitsWhileOlderNodesCouldLeadAShard(t *testing.T) {
	withRecording(t, unfinished, nodetest.Options{}, func(t *testing.T, r recording) {
		survivor := r.Servers[0]
		nodetest.StartNodes(t, survivor)
		time.Sleep(30 * time.Second)
		r.RecoverSystemOn(t, survivor)
		time.Sleep(30 * time.Second)
		if r.migrated() {
			t.Fatal("the cluster was migrated although the silent nodes have a quorum of the data shards")
		}
		for _, record := range survivor.Node().Map().Records() {
			if record.Shard != shardmap.SystemShard {
				r.RecoverFound(t, record.Shard)
			}
		}
		r.awaitMigration()
		r.wantValue("before", "{a}")
	})
}
