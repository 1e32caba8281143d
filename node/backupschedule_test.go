package node_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestBS6_ARebuiltSystemShardKeepsTheBackupSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Nodes: 6, Shards: 1})
		_, others := holders(c, shardmap.SystemShard)
		placeOn(t, c, 2, others...)
		if err := c.ScheduleBackups(t.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 10e6}); err != nil {
			t.Fatal(err)
		}
		loseReplicas(c, shardmap.SystemShard)
		for _, s := range others { // only their disks remember the schedule
			if err := errors.Join(s.Stop(), s.Start()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(20 * time.Second)
		rebuildSystem(t, c, func(i int) adminv1.AdminClient { return dial(t, c, i) })
		rebuilt := time.Now()
		time.Sleep(time.Minute)
		if status, _ := c.Backups(); status.GetProgress().GetLast().GetUnixUs() < rebuilt.UnixMicro() {
			t.Errorf("there is no backup since the rebuild: %v", status)
		}
	})
}
