package controller

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/shardmap"
)

func (c *slowCluster) AwaitHistory(_ context.Context, node shardmap.NodeID, _ shardmap.ShardID, _ shardmap.ReplicaID) (*peerv1.AwaitHistoryResponse, error) {
	if c.history == nil {
		return &peerv1.AwaitHistoryResponse{}, nil
	}
	return c.history(node)
}

// fetchOnTarget makes node 4 report its progress by the seconds since it was filled, for five minutes.
func (c *slowCluster) fetchOnTarget(progress func(seconds uint64) (missing, bytes uint64, err error)) (filled time.Time) {
	filled = time.Now().Add(copyTime)
	c.history = func(node shardmap.NodeID) (*peerv1.AwaitHistoryResponse, error) {
		if node != fakeNode(4) || time.Since(filled) >= 5*time.Minute {
			return &peerv1.AwaitHistoryResponse{}, nil
		}
		time.Sleep(time.Second)
		missing, bytes, err := progress(uint64(time.Since(filled).Seconds()))
		return &peerv1.AwaitHistoryResponse{MissingUpTo: missing, FetchedBytes: bytes}, err
	}
	return filled
}

func TestAMoveWaitsForHistoryWhileItArrives(t *testing.T) {
	for name, test := range map[string]struct {
		progress func(seconds uint64) (missing, bytes uint64, err error)
		waits    time.Duration
	}{
		"no history":        {func(uint64) (_, _ uint64, _ error) { return 0, 0, nil }, 0},
		"one slow file":     {func(s uint64) (_, _ uint64, _ error) { return 1000, s, nil }, 5 * time.Minute},
		"restarting target": {func(s uint64) (_, _ uint64, _ error) { return 1000 - s, s % 10, nil }, 5 * time.Minute},
		"failing transfers": {func(s uint64) (_, _ uint64, _ error) { return 1000, s % 2, nil }, historyStall},
		"ever newer gaps":   {func(s uint64) (_, _ uint64, _ error) { return 1000 + s, s, nil }, historyStall},
		"no answer":         {func(uint64) (_, _ uint64, _ error) { return 0, 0, errCrashed }, historyStall},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := newSlowCluster(t)
			filled := cluster.fetchOnTarget(test.progress)
			c, _ := cluster.control(t)
			cluster.cluster.must(<-beginMove(t.Context(), c, leftShard, 1, 4))
			if waited := time.Since(filled); (waited - test.waits).Abs() > 5*time.Second {
				t.Errorf("%s: the move waited for %s, want %s", name, waited, test.waits)
			}
			cluster.wantVoters(t, leftShard, 2, 3, 4)
			events, err := registry.Events(catalog.New(cluster.fakeLeader).Scan, 0)
			reported := slices.ContainsFunc(events, func(e *adminv1.Event) bool { return strings.Contains(e.Detail, "history to be copied to n4") })
			if err != nil || reported != (test.waits == historyStall) {
				t.Errorf("%s: the events are %v (%v)", name, events, err)
			}
		})
	}
}

func TestTheWaitForHistoryIsShownAndYieldsToARepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		cluster.fetchOnTarget(func(s uint64) (_, _ uint64, _ error) { return 1000, s, nil })
		c, _ := cluster.control(t)
		moved := beginMove(t.Context(), c, leftShard, 1, 4)
		time.Sleep(copyTime + time.Minute)
		plan, err := c.Plan(t.Context())
		if err != nil || !strings.Contains(plan.GetWaits(), "on n1 until its change history is copied to n4") || len(plan.GetMoving()) == 0 || plan.GetMoving()[0].GetSentBytes() == 0 {
			t.Errorf("the plan is %v (%v)", plan, err)
		}
		cluster.mu.Lock()
		failed, _ := cluster.records[leftShard].On(fakeNode(2))
		cluster.silent = []uint64{uint64(failed.ID)}
		cluster.mu.Unlock()
		since := time.Now()
		if err := <-moved; err != nil || time.Since(since) > 2*time.Second {
			t.Errorf("the move ended after %s with %v", time.Since(since), err)
		}
	})
}
