package repair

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
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 6, Shards: 1})
		_, others := c.Holders(shardmap.SystemShard)
		c.PlaceOn(t, 2, others...)
		if err := c.ScheduleBackups(t.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 10e6}); err != nil {
			t.Fatal(err)
		}
		c.LoseReplicas(shardmap.SystemShard)
		for _, s := range others { // only their disks remember the schedule
			if err := errors.Join(s.Stop(), s.Start()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(20 * time.Second)
		c.RebuildSystem(t, func(i int) adminv1.AdminClient { return c.Client(t, i) })
		rebuilt := time.Now()
		time.Sleep(time.Minute)
		if status, _ := c.Backups(); status.GetProgress().GetLast().GetUnixUs() < rebuilt.UnixMicro() {
			t.Errorf("there is no backup since the rebuild: %v", status)
		}
	})
}
