package controller

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/shardmap"
)

// The controller crashes at every call of a merge in turn, before and after the call takes effect.
// Its successor must complete a committed merge and roll back any other.
func TestTheNextControllerSettlesAnInterruptedMerge(t *testing.T) {
	for name, template := range map[string]fakeLeader{
		"request lost":                {},
		"answer lost":                 {takesEffect: true},
		"request lost while aborting": {notFrozen: true},
		"answer lost while aborting":  {notFrozen: true, takesEffect: true},
	} {
		t.Run(name, func(t *testing.T) {
			var frozen, committed int // crashes that left the shards in these states
			for at, crashed := 1, true; crashed; at++ {
				synctest.Test(t, func(t *testing.T) {
					cluster, leader := newFakeCluster(t), template
					leader.crashAt = at
					_, err := cluster.newController(&leader).Merge(t.Context(), leftShard, rightShard, false)
					if crashed = leader.crashed(); !crashed {
						return
					}
					right, apart := cluster.shards[rightShard]
					switch {
					case !apart:
						committed++
					case err == nil:
						t.Errorf("crash at call %d: the merge was acknowledged but not committed", at)
					case right.Lineage().Frozen():
						frozen++
					}

					successor := cluster.newController(new(fakeLeader))
					runOnce(t, successor)
					cluster.wantSettled(fmt.Sprintf("after a crash at call %d", at), !apart)

					if _, err := successor.Merge(t.Context(), leftShard, rightShard, false); err != nil {
						t.Errorf("retry after a crash at call %d: %v", at, err)
					}
					cluster.wantSettled(fmt.Sprintf("after a crash at call %d and a retry", at), true)
				})
			}
			if frozen == 0 || (committed == 0) != template.notFrozen {
				t.Errorf("%d crashes left a frozen shard and %d a committed merge", frozen, committed)
			}
		})
	}
}

func TestAMergeIsRolledBackIfANodeDoesNotConfirmTheFreeze(t *testing.T) {
	cluster := newFakeCluster(t)
	_, err := cluster.newController(&fakeLeader{notFrozen: true}).Merge(t.Context(), leftShard, rightShard, false)
	if !errors.Is(err, kverr.Unavailable) {
		t.Errorf("got %v, want the node's refusal", err)
	}
	cluster.wantSettled("after the refusal", false)
}

// unreachableAtCommit is a cluster whose shards stop answering once the right one is frozen.
type unreachableAtCommit struct{ Shards }

func (u unreachableAtCommit) Merge(ctx context.Context, rec shardmap.Record, req *peerv1.MergeShardRequest) (shardmap.Record, error) {
	if step := req.GetStep(); step == peerv1.MergeStep_MERGE_STEP_CHECK || step == peerv1.MergeStep_MERGE_STEP_FREEZE {
		return u.Shards.Merge(ctx, rec, req)
	}
	<-ctx.Done()
	return shardmap.Record{}, ctx.Err()
}

func TestAMergeOutlivesItsRequestButNotTheController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newFakeCluster(t)
		c := cluster.newController(new(fakeLeader))
		c.shards = unreachableAtCommit{c.shards}
		request, cancel := context.WithCancel(t.Context())
		result := make(chan error, 1)
		go func() {
			_, err := c.Merge(request, leftShard, rightShard, false)
			result <- err
		}()
		synctest.Wait()
		cancel()
		if synctest.Wait(); len(result) > 0 {
			t.Fatalf("the merge ended with its request and left a frozen shard: %v", <-result)
		}
		c.Close()
		if synctest.Wait(); len(result) == 0 {
			t.Error("the merge continues after Close")
		}
		if err := <-result; err == nil {
			t.Error("the interrupted merge was acknowledged")
		}
		runOnce(t, cluster.newController(new(fakeLeader)))
		cluster.wantSettled("after Close", false)
	})
}

// runOnce runs a controller until it is idle.
func runOnce(t *testing.T, c *Controller) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.Run(ctx)
	}()
	synctest.Wait()
	cancel()
	<-done
}

// wantSettled checks that all slots are served and that the catalog agrees with the shards.
func (c *fakeCluster) wantSettled(when string, merged bool) {
	c.t.Helper()
	view := &fakeLeader{cluster: c}
	if left, _, err := catalog.New(view).OpenMerge(c.t.Context()); err != nil || left.Shard != 0 {
		c.t.Errorf("%s: the catalog still has a merge of shard %d (%v)", when, left.Shard, err)
	}
	m := view.Map()
	if _, apart := m.Shard(rightShard); apart == merged || !m.Complete() {
		c.t.Errorf("%s: merged should be %t, and the map has %v", when, merged, m.Records())
	}
	for shard, machine := range c.shards {
		if machine.Lineage().Frozen() {
			c.t.Errorf("%s: shard %d is frozen", when, shard)
		}
		got, _ := m.Shard(shard)
		if want := machine.Record(); shard != shardmap.SystemShard && (got.Arc != want.Arc || got.ArcEpoch != want.ArcEpoch) {
			c.t.Errorf("%s: the map has %v, and the shard has %v", when, got, want)
		}
	}
}
