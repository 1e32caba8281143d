package controller

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// badTargets is a slowCluster whose nodes 4 and 5 fail whenever they have a learner of the left shard.
type badTargets struct {
	*slowCluster
	fail   func(*adminv1.NodeSummary) // nil if only the shard's leader cannot reach them
	healed atomic.Bool
}

func (c *badTargets) failingLearner() (shardmap.Replica, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	learner, found := learnerBeside(c.records[leftShard], fakeNode(6))
	return learner, found && !c.healed.Load()
}

func (c *badTargets) Status(ctx context.Context) *adminv1.ClusterStatusResponse {
	status := c.slowCluster.Status(ctx)
	learner, fails := c.failingLearner()
	for _, node := range status.Nodes {
		if fails && c.fail != nil && node.GetNode().GetId() == string(learner.Node) {
			c.fail(node)
		}
	}
	for _, shard := range status.Shards { // the left shard needs a repair
		for _, r := range shard.Replicas {
			if shard.GetRecord().GetShard() == uint64(leftShard) && r.NodeId == string(fakeNode(1)) {
				r.State = StateQuarantined
			}
		}
	}
	return status
}

func (c *badTargets) ChangeMembers(ctx context.Context, known shardmap.Record, req *peerv1.ChangeMembersRequest) (shardmap.Record, *peerv1.ChangeMembersResponse, error) {
	learner, fails := c.failingLearner()
	if fails && req.GetPromote() != 0 {
		return known, nil, kverr.New(kverr.Conflict, "the new replica is unreachable")
	}
	rec, response, err := c.slowCluster.ChangeMembers(ctx, known, req)
	if fails && c.fail == nil {
		response = &peerv1.ChangeMembersResponse{Silent: []uint64{uint64(learner.ID)}}
	}
	return rec, response, err
}

func (c *badTargets) run(t *testing.T, duration time.Duration) {
	controller := c.cluster.newController(new(fakeLeader))
	controller.shards, controller.cluster = c, c
	controller.cfg.Settings = func() Settings { return Settings{RepairAfter: time.Minute} }
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	controller.Run(ctx)
}

func (c *badTargets) wantLearnerOn(t *testing.T, node int) {
	t.Helper()
	rec, _ := c.Map().Shard(leftShard)
	if learner, _ := learnerBeside(rec, ""); learner.Node != fakeNode(node) {
		t.Errorf("the shard has %v; want a learner on node %d", rec.Replicas, node)
	}
}

func TestARepairLeavesTargetsThatKeepFailing(t *testing.T) {
	for name, fail := range map[string]func(*adminv1.NodeSummary){
		"the copy fills the disk":    func(n *adminv1.NodeSummary) { n.Disk.SpaceLevel = diskspace.Low.String() },
		"only gossip reaches it":     func(n *adminv1.NodeSummary) { n.Reachable, n.Alive = false, true },
		"it never finishes starting": func(n *adminv1.NodeSummary) { n.Phase = "starting" },
		"its leader cannot reach it": nil,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := &badTargets{slowCluster: newSlowCluster(t), fail: fail}
				cluster.run(t, 10*time.Minute)
				cluster.wantLearnerOn(t, 6)
			})
		})
	}
}

func TestALearnerSurvivesABriefOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &badTargets{slowCluster: newSlowCluster(t)}
		time.AfterFunc(50*time.Second, func() { cluster.healed.Store(true) })
		cluster.run(t, 3*time.Minute)
		cluster.wantLearnerOn(t, 4)
	})
}
