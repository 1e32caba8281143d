package client

import (
	"sync/atomic"
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// A follower would deliver a lone write late.
func TestShardsAreWatchedAtTheirLeaders(t *testing.T) {
	onOldAndNewNodes(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 3, 3)
		c := m.w.open("n1:7400")
		m.elect(1)
		m.fill(t, c, numbered("k%02d", 20)...)
		var atLeader atomic.Int32
		m.streams.onFrame = func(n *fakeNode, _ *kvv1.WatchRequest, count int) error {
			if count == 0 && n == m.w.nodes[1] {
				atLeader.Add(1)
			}
			return nil
		}
		if _, _ = watchAll(c, All()).stop(); atLeader.Load() != 3 {
			t.Errorf("%d of 3 shards were watched at their leader", atLeader.Load())
		}
	})
}
