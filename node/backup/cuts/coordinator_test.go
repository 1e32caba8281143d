package cuts

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/shardmap"
)

// leader is the participant on a node that leads one shard.
type leader struct {
	peerv1.UnimplementedPeerServer
	shard     shardmap.ShardID
	slots     shardmap.Arc
	restoring string
	deposed   error
	released  atomic.Int64
}

func (l *leader) HoldCut(context.Context, *peerv1.HoldCutRequest) (*peerv1.HoldCutResponse, error) {
	return &peerv1.HoldCutResponse{Shards: []*peerv1.HeldShard{{Shard: uint64(l.shard), From: uint32(l.slots.From), To: uint32(l.slots.To)}}}, nil
}

func (l *leader) ConfirmCut(context.Context, *peerv1.ConfirmCutRequest) (*peerv1.ConfirmCutResponse, error) {
	return &peerv1.ConfirmCutResponse{Restoring: l.restoring}, l.deposed
}

func (l *leader) EndCut(context.Context, *peerv1.EndCutRequest) (*peerv1.EndCutResponse, error) {
	l.released.Add(1)
	return &peerv1.EndCutResponse{}, nil
}

func TestASnapshotCoversEverySlotOrIsReleased(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(system, data *leader)
		err      error
		released int64
	}{
		"all shards are paused":   {func(_, _ *leader) {}, nil, 0},
		"a slot has no leader":    {func(_, data *leader) { data.slots.From = 1 }, kverr.Unavailable, cutAttempts},
		"a leader was deposed":    {func(_, data *leader) { data.deposed = kverr.New(kverr.NotLeader, "deposed") }, kverr.Unavailable, cutAttempts},
		"a restore is unfinished": {func(system, _ *leader) { system.restoring = "b1" }, kverr.Conflict, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			system, data := &leader{shard: shardmap.SystemShard, slots: shardmap.SystemArc}, &leader{shard: 2, slots: shardmap.Arc{To: shardmap.Slots}}
			c.change(system, data)
			dir := fixture.Dir(t)
			coordinator := &Coordinator{
				Dir: dir, Map: fixture.Holder(dir, fixture.Map(t, 1, fixture.Cluster)).Map, Pool: fixture.Peers(t, map[int]any{1: system, 2: data}),
				Clock:  backup.NewClock(clock.NewVirtual(), func(context.Context) backup.Reading { return backup.Reading{} }),
				Random: rand.NewChaCha8([32]byte{}), Logger: fixture.Logger, Site: func() (primary shardmap.Site) { return primary },
			}
			cut, err := coordinator.CreateCut(t.Context(), &adminv1.CreateCutRequest{})
			if !errors.Is(err, c.err) || data.released.Load() != c.released {
				t.Errorf("%s: got %v and %d releases, want %v and %d", name, err, data.released.Load(), c.err, c.released)
			}
			if shards := cut.GetShards(); err == nil && (len(shards) != 1 || shards[0].GetNodeId() != string(fixture.NodeID(2))) {
				t.Errorf("%s: the snapshot has %v, want only the data shard on node 2", name, shards)
			}
		})
	}
}
