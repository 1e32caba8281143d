package controller

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// The control loop does not run, so the map never learns of the replica that an interrupted move has added.
func TestARemovalAsksEveryShardForItsMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		controller := c.cluster.newController(new(fakeLeader))
		controller.shards, controller.cluster = c, c
		rec := c.records[leftShard].Clone()
		rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: 99, Node: fakeNode(4), Role: shardmap.Voter})
		c.records[leftShard] = rec

		remove := func(node int, want error) {
			t.Helper()
			err := controller.Remove(t.Context(), fakeNode(node), false)
			if _, stays := c.Map().Node(fakeNode(node)); !errors.Is(err, want) || stays != (want != nil) {
				t.Errorf("n%d: got %v, want %v; it is still in the map: %v", node, err, want, stays)
			}
		}
		remove(4, kverr.Conflict)
		remove(5, nil)
		c.leaderless = rightShard
		remove(6, kverr.Unavailable)
	})
}
