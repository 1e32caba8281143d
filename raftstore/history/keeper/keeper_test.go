package keeper

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/shardmap"
)

func TestAPurgeReachesTheBufferTheViewsAndTheDisk(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		r.Put("a", "secret")
		view, err := r.View(t.Context(), replica.ReadSpec{})
		grouptest.Must(t, err)
		defer view.Close()
		version := r.Put("a", "public")
		var floors shardmap.PurgeFloors
		k := New(r.Engine(), Options{
			Groups: r.Groups, Views: r.Env.Views, Cuts: cut.NewSet(r.Engine(), cut.Options{}), Purged: func() shardmap.PurgeFloors { return floors },
		})
		floors = k.LeaderVersions(t.Context())
		grouptest.Must(t, k.CompletePurge(t.Context()))

		if _, err := r.Watch(t.Context(), 0, false); kverr.KindOf(err) != kverr.Compacted {
			t.Errorf("a watch from the start got %v, want Compacted", err)
		}
		if err := view.Use(func(scan.Cursor) error { return nil }); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("an older view got %v, want Unavailable", err)
		}
		if durable, _, err := r.Engine().DurableApplied(r.Shard(), 0); err != nil || durable.LastVersion != version {
			t.Errorf("version %d is durable, want %d: %v", durable.LastVersion, version, err)
		}
	})
}

func TestChangesExpireByShardTime(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		const keep = 10 * time.Second
		k := New(r.Engine(), Options{Limits: func() history.Limits { return history.Limits{Keep: keep} }})
		old := r.Put("a", "1")
		time.Sleep(history.MaxAge(keep))
		recent := r.Put("a", "2")
		time.Sleep(keep / 2)
		if expired, known := k.ExpiredUpTo(r.Group, true); !known || expired < old || expired >= recent {
			t.Errorf("expired up to %d (known %t), want at least %d and less than %d", expired, known, old, recent)
		}
	})
}
