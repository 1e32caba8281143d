package growth

import (
	"fmt"
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// With four times the nodes, each reads and uploads a quarter of the data, so 0.25 would be ideal. A backup
// through one process takes as long as its network needs for all data, in either cluster.
func TestBulkBackupsSpreadOverTheNodes(t *testing.T) {
	if *bulkKeys == 0 {
		t.Skip("needs -growth.bulk")
	}
	const maxRatio = 0.4
	var took []time.Duration
	for _, nodes := range []int{3, 12} {
		withMachines(t, nodes, func(c *cluster, disks slowDisks) {
			disks.time(c.fillForBackup)
			c.settle(2 * time.Second)
			duration := disks.time(c.backUpAll)
			if perNode := *bulkKeys * bulkValueBytes / nodes; float64(perNode) > networkRate*duration.Seconds() {
				c.t.Fatalf("each node has uploaded %d bytes in %v, which is faster than its network", perNode, duration)
			}
			took = append(took, duration)
		})
	}
	ratio := took[1].Seconds() / took[0].Seconds()
	t.Logf("backup takes %v on 3 nodes and %v on 12: %.2f", took[0].Round(time.Millisecond), took[1].Round(time.Millisecond), ratio)
	if ratio > maxRatio {
		t.Errorf("a backup takes %.2f times as long on 12 nodes, want at most %v", ratio, maxRatio)
	}
}

func (c *cluster) fillForBackup() {
	kv, pairs := c.client(), make([]client.KV, *bulkKeys)
	for i := range pairs {
		key := fmt.Sprint(bulkPrefix, i)
		pairs[i] = client.KV{Key: key, Value: valueOf(key, bulkValueBytes)}
	}
	for batch := range slices.Chunk(pairs, batchKeys) {
		_, err := kv.PutMany(c.t.Context(), batch)
		c.must(err)
	}
}

func (c *cluster) backUpAll() {
	conn := c.Conn(0)
	defer conn.Close()
	made, notes, err := nodetest.RequestBackup(c.within(time.Hour), conn, &adminv1.CreateBackupRequest{Location: "/backups"})
	if err != nil || made.GetRecords() != int64(*bulkKeys) || len(notes) > 0 {
		c.t.Fatalf("backed up %d of %d keys: %v %q", made.GetRecords(), *bulkKeys, err, notes)
	}
}
