package store

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/shardmap"
)

func TestACutPrecedesOnlyLaterPurgesUntilItIsReleased(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		cuts, id := cut.NewSet(r.Engine(), cut.Options{Groups: r.Groups}), cut.ID{1}
		defer cuts.Close()
		precedes := func(version uint64) bool {
			_, found := cuts.Precedes(shardmap.PurgeFloors{{Arc: r.Record().Arc, Version: version}})
			return found
		}
		earlier := r.Put("a", "old")
		_, err := cuts.Hold(t.Context(), id, cut.ForBackup, time.Second)
		grouptest.Must(t, err)
		grouptest.Must(t, cuts.Confirm(t.Context(), id, []shardmap.ShardID{r.Shard()}))
		later := r.Put("a", "new")

		if precedes(earlier) || !precedes(later) {
			t.Errorf("it precedes an earlier purge: %t, and a later one: %t", precedes(earlier), precedes(later))
		}
		if !cuts.BackupIsUrgent() {
			t.Error("the purge waits for a backup that yields to clients")
		}
		if cuts.Release(id, r.Shard()); precedes(later) {
			t.Error("a released shard still delays the purge")
		}
	})
}
