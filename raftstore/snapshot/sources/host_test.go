package sources

import (
	"errors"
	"testing"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

func TestSN9_ViewsYieldToTheDiskGuard(t *testing.T) {
	for _, c := range []struct {
		level        diskspace.Level
		free, pinned uint64
		unused, used bool
	}{
		{diskspace.OK, 200, 500, false, false},
		{diskspace.Low, 80, 0, false, false},
		{diskspace.Low, 80, 500, true, false},
		{diskspace.Critical, 40, 5, true, false},
		{diskspace.Critical, 40, 10, true, true},
	} {
		disk := diskspace.Status{Level: c.level, Free: c.free, LowAt: 100, CriticalAt: 50}
		if unused, used := viewYields(disk, c.pinned, false), viewYields(disk, c.pinned, true); unused != c.unused || used != c.used {
			t.Errorf("%+v: an unused view yields: %t; one in use: %t", c, unused, used)
		}
	}
}

func TestTheViewOfAQuarantinedReplicaIsDropped(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		var quarantined error
		h := New(r.Engine(), Options{
			Group: r.Find, Logger: grouptest.Logger, MayRun: func(shardmap.ShardID, shardmap.ReplicaID) error { return quarantined },
		})
		view, err := h.OpenView(t.Context(), &peerv1.ViewRequest{Group: uint64(r.Shard()), Receiver: "a learner"})
		grouptest.Must(t, err)
		defer view.Release(false)
		if h.Expire(time.Now()); r.Engine().Sending().Len() != 1 {
			t.Fatal("the view of a healthy replica was dropped")
		}
		quarantined = errors.New("damaged")
		if h.Expire(time.Now()); r.Engine().Sending().Len() != 0 {
			t.Error("the view can still be sent")
		}
	})
}
